/* Thousands of subscribers in one process, for fan_out.py. Python would be slower than the servers that it measures.
 *
 *   subscribers PORT COUNT REQUEST CONFIRMATION PREFIX stream|poll
 *
 * Each sends REQUEST from an IP address of its own, and is in round 0 once CONFIRMATION arrives. PREFIX and six digits, anywhere
 * in any protocol, are the value of a later round. Whenever all have reached the next round, it prints the monotonic time.
 * With `poll`, each answer is followed by a long poll. A lost connection ends the program, because it would falsify the figures.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum {
  EVENTS = 256,
  INPUT = 16384,
  DIGITS = 6,
  TAIL = 16,                 /* Bytes kept from the last read: enough for a value that two reads share. */
  CONNECTING = 100,          /* Unconfirmed subscribers at a time: fewer than any server's listen backlog. */
  FIRST_SOURCE = 0x7f100001, /* 127.16.0.1 */
};

typedef struct {
  int fd, next_round;
  char tail[TAIL];
} Subscriber;

static const char *request, *confirmation, *prefix;
static int port, poller, current_round, arrived;
static bool polls;

static void subscribe(int index) {
  struct sockaddr_in from = {AF_INET, 0, {htonl(FIRST_SOURCE + index)}}, to = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
  Subscriber *subscriber = calloc(1, sizeof *subscriber);
  int fd = subscriber->fd = socket(AF_INET, SOCK_STREAM, 0);
  setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &(int){1}, sizeof(int));
  if (fd < 0 || bind(fd, (struct sockaddr *)&from, sizeof from) || connect(fd, (struct sockaddr *)&to, sizeof to)) err(1, "connect");
  epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.ptr = subscriber}});
  dprintf(fd, "%s", request);
}

static bool has_current_round(const char *input, size_t size) {
  char value[TAIL + 1];
  snprintf(value, sizeof value, "%s%0*d", prefix, DIGITS, current_round);
  const char *wanted = current_round == 0 ? confirmation : value;
  return memmem(input, size, wanted, strlen(wanted));
}

static void poll_again(int fd, const char *answer) {
  char stamp[64], next[160];
  const char *field = strstr(answer, "ETag: ");
  if (!field || sscanf(field, "ETag: \"%63[^\"]", stamp) != 1) return;
  send(fd, next, sprintf(next, "GET /get?after=%s&wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n", stamp), MSG_NOSIGNAL);
}

static void receive(Subscriber *subscriber) {
  char input[TAIL + INPUT + 1];
  ssize_t size = read(subscriber->fd, input + TAIL, INPUT);
  if (size <= 0) errx(1, "the server closed a connection in round %d", current_round);
  input[TAIL + size] = 0;
  memcpy(input, subscriber->tail, TAIL);
  memcpy(subscriber->tail, input + size, TAIL);
  if (subscriber->next_round == current_round && has_current_round(input, TAIL + size)) {
    subscriber->next_round++;
    arrived++;
  }
  if (polls) poll_again(subscriber->fd, input + TAIL);
}

static void finish_round(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  dprintf(STDOUT_FILENO, "%f\n", now.tv_sec + now.tv_nsec / 1e9);
  current_round++;
  arrived = 0;
}

int main(int count, char **arguments) {
  if (count != 7) errx(64, "usage: subscribers PORT COUNT REQUEST CONFIRMATION PREFIX stream|poll");
  int total = atoi(arguments[2]), connected = 0;
  port = atoi(arguments[1]);
  request = arguments[3];
  confirmation = arguments[4];
  prefix = arguments[5];
  polls = strcmp(arguments[6], "poll") == 0;
  poller = epoll_create1(0);
  for (;;) {
    while (connected < total && connected < arrived + CONNECTING) subscribe(connected++);
    struct epoll_event ready[EVENTS];
    int events = epoll_wait(poller, ready, EVENTS, 0);
    for (int i = 0; i < events; i++) receive(ready[i].data.ptr);
    if (arrived == total) finish_round();
    /* It never blocks on its sockets. The server would pay for waking it, which it does not over a network. */
    if (events < EVENTS) usleep(1000);
  }
}
