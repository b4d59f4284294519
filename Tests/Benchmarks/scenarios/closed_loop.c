/* Clients that each repeat one request, for durable.py. The same program loads HTTP and Redis, because a heavier
 * generator would take processor time from its server.
 *
 *   closed_loop HOST PORT CLIENTS MILLISECONDS REQUEST SUCCESS
 *
 * A # in REQUEST stands for a digit, which changes with each request.
 * It prints the number of responses, and the seconds that they took. Each response must come in one piece, and begin
 * with SUCCESS. Anything else ends the program, because it would falsify the figures.
 */
#include <arpa/inet.h>
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

enum {
  MAX_EVENTS = 256,
  READ_SIZE = 4096,
  TIMEOUT_MILLISECONDS = 30000,
};

static char *request;
static char *digit;
static const char *success;

static double seconds_now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec / 1e9;
}

static void send_request(int client) {
  static unsigned request_count;
  if (digit) *digit = '0' + request_count++ % 10;
  ssize_t size = strlen(request);
  if (write(client, request, size) != size) err(EX_IOERR, "cannot send");
}

static void read_response(int client) {
  char response[READ_SIZE];
  ssize_t size = read(client, response, sizeof response - 1);
  if (size < 0) err(EX_IOERR, "cannot read");
  response[size] = '\0';
  if (strncmp(response, success, strlen(success)) != 0) errx(EX_PROTOCOL, "the response is '%s'", response);
}

static void start_client(int poller, const struct sockaddr_in *server) {
  int client = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(client, (const struct sockaddr *)server, sizeof *server) != 0) err(EX_UNAVAILABLE, "cannot connect");
  struct epoll_event event = {.events = EPOLLIN, .data.fd = client};
  epoll_ctl(poller, EPOLL_CTL_ADD, client, &event);
  send_request(client);
}

int main(int count, char **arguments) {
  if (count != 7) errx(EX_USAGE, "the head of closed_loop.c has the arguments");
  struct sockaddr_in server = {AF_INET, htons(atoi(arguments[2])), {inet_addr(arguments[1])}};
  int busy_clients = atoi(arguments[3]);
  request = arguments[5];
  digit = strchr(request, '#');
  success = arguments[6];
  double start = seconds_now();
  double end = start + atoi(arguments[4]) / 1e3;

  int poller = epoll_create1(0);
  for (int index = 0; index < busy_clients; index++) start_client(poller, &server);
  long responses = 0;
  while (busy_clients > 0) {
    struct epoll_event events[MAX_EVENTS];
    int ready = epoll_wait(poller, events, MAX_EVENTS, TIMEOUT_MILLISECONDS);
    if (ready <= 0) errx(EX_UNAVAILABLE, "the server is silent");
    for (int index = 0; index < ready; index++) {
      read_response(events[index].data.fd);
      responses++;
      if (seconds_now() < end) {
        send_request(events[index].data.fd);
      } else {
        busy_clients--;
      }
    }
  }
  printf("%ld %f\n", responses, seconds_now() - start);
}
