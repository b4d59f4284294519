/* Thousands of subscribers in one process, for fan_out.py. Python would be slower than the servers that it measures.
 *
 *   subscribers PORT COUNT REQUEST CONFIRMATION PREFIX stream|poll
 *
 * Each subscriber sends REQUEST from its own IP address, and then waits for one text in each round. In round 0 that is
 * CONFIRMATION. In later rounds it is the written value: PREFIX, followed by the round's number in six digits.
 * Searching for a text works with any protocol. When all have finished a round, the program prints the monotonic time.
 *
 * With `poll`, a subscriber sends a new long poll after each response.
 * A lost connection ends the program, because it would falsify the figures.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

enum {
  MAX_EVENTS = 256,
  READ_SIZE = 16384,
  TAIL_SIZE = 16,            /* Bytes kept from the previous read, to find a value that is split between two reads. */
  MAX_CONNECTING = 100,      /* Unconfirmed subscribers at a time: fewer than any server's listen backlog. */
  FIRST_SOURCE = 0x7f100001, /* 127.16.0.1 */
  DO_NOT_BLOCK = 0,
};

typedef struct {
  int fd;
  int round;
  char tail[TAIL_SIZE];
} Subscriber;

/* The arguments. */
static int port;
static const char *request;
static const char *confirmation;
static const char *prefix;
static bool uses_long_polls;

static int epoll_fd;
static int current_round;
static int finished_count; /* The subscribers that have finished the current round. */

static int connect_from(in_addr_t source) {
  struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr = {htonl(source)}};
  struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  if (fd < 0) err(EXIT_FAILURE, "socket");
  int on = 1;
  setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
  if (bind(fd, (struct sockaddr *)&from, sizeof from) < 0) err(EXIT_FAILURE, "bind");
  if (connect(fd, (struct sockaddr *)&to, sizeof to) < 0) err(EXIT_FAILURE, "connect");
  return fd;
}

static void subscribe(int index) {
  Subscriber *subscriber = calloc(1, sizeof *subscriber);
  subscriber->fd = connect_from(FIRST_SOURCE + index);
  struct epoll_event interest = {.events = EPOLLIN, .data.ptr = subscriber};
  epoll_ctl(epoll_fd, EPOLL_CTL_ADD, subscriber->fd, &interest);
  dprintf(subscriber->fd, "%s", request);
}

static bool has_awaited_text(const char *input, size_t size) {
  char value[TAIL_SIZE + 1];
  snprintf(value, sizeof value, "%s%06d", prefix, current_round);
  const char *awaited = current_round == 0 ? confirmation : value;
  return memmem(input, size, awaited, strlen(awaited)) != NULL;
}

static void poll_again(int fd, const char *response) {
  const char *etag_header = strstr(response, "ETag: ");
  if (!etag_header) return;
  char stamp[64]; /* The text between the quotes. */
  if (sscanf(etag_header, "ETag: \"%63[^\"]", stamp) != 1) return;

  char long_poll[160];
  int size = sprintf(long_poll, "GET /get?after=%s&wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n", stamp);
  send(fd, long_poll, size, MSG_NOSIGNAL);
}

static void receive(Subscriber *subscriber) {
  /* The tail of the previous read, the new bytes, and a terminator. */
  char input[TAIL_SIZE + READ_SIZE + 1];
  memcpy(input, subscriber->tail, TAIL_SIZE);
  char *new_bytes = input + TAIL_SIZE;
  ssize_t new_size = read(subscriber->fd, new_bytes, READ_SIZE);
  if (new_size <= 0) errx(EXIT_FAILURE, "the server closed a connection in round %d", current_round);
  size_t input_size = TAIL_SIZE + new_size;
  input[input_size] = '\0';
  memcpy(subscriber->tail, input + input_size - TAIL_SIZE, TAIL_SIZE);

  if (subscriber->round == current_round && has_awaited_text(input, input_size)) {
    subscriber->round++;
    finished_count++;
  }
  if (uses_long_polls) poll_again(subscriber->fd, new_bytes);
}

static void finish_round(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  dprintf(STDOUT_FILENO, "%f\n", now.tv_sec + now.tv_nsec / 1e9);
  current_round++;
  finished_count = 0;
}

int main(int argc, char **argv) {
  if (argc != 7) errx(EX_USAGE, "usage: subscribers PORT COUNT REQUEST CONFIRMATION PREFIX stream|poll");
  port = atoi(argv[1]);
  int subscriber_count = atoi(argv[2]);
  request = argv[3];
  confirmation = argv[4];
  prefix = argv[5];
  uses_long_polls = strcmp(argv[6], "poll") == 0;

  epoll_fd = epoll_create1(0);
  int connected_count = 0;
  for (;;) {
    while (connected_count < subscriber_count) {
      int unconfirmed_count = connected_count - finished_count;
      if (unconfirmed_count >= MAX_CONNECTING) break;
      subscribe(connected_count);
      connected_count++;
    }
    struct epoll_event ready[MAX_EVENTS];
    int ready_count = epoll_wait(epoll_fd, ready, MAX_EVENTS, DO_NOT_BLOCK);
    for (int i = 0; i < ready_count; i++) receive(ready[i].data.ptr);
    if (finished_count == subscriber_count) finish_round();
    /* Sleep instead of blocking on the sockets. Waking this process would cost the server CPU time that remote
     * clients do not cost. */
    if (ready_count < MAX_EVENTS) usleep(1000);
  }
}
