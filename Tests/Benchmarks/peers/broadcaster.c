/* The cheapest possible delivery on this machine: one thread that writes the bytes of Unum's event to each watcher.
 *
 *   cc -O2 -o broadcaster broadcaster.c && ./broadcaster PORT
 *
 * It treats each read as one request, and responds with 200. /watch subscribes, and /set/VALUE sends the event.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sysexits.h>
#include <unistd.h>

enum {
  MAX_EVENTS = 256,
  EVENT_SIZE = 256,
  MESSAGE_SIZE = 512,
  MAX_FDS = 1 << 20, /* Linux's default ceiling for the open files of a process. */
  NO_TIMEOUT = -1,
};

static const char RESPONSE[] = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
static const char EVENT_FORMAT[] =
    "id: 10.%ld\n"
    "event: value\n"
    "data: {\"generation\":10,\"text\":\"%ld\",\"value\":%ld}\n\n";

static bool is_watching[MAX_FDS];
static int highest_fd;
static int epoll_fd;

static int listen_on(int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(fd, (struct sockaddr *)&address, sizeof address) < 0) err(EXIT_FAILURE, "bind");
  if (listen(fd, SOMAXCONN) < 0) err(EXIT_FAILURE, "listen");
  return fd;
}

static void register_socket(int fd) {
  struct epoll_event interest = {.events = EPOLLIN, .data.fd = fd};
  if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &interest) < 0) err(EXIT_FAILURE, "epoll_ctl");
  int on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (fd > highest_fd) highest_fd = fd;
}

static void broadcast(long value) {
  char event[EVENT_SIZE];
  int event_size = sprintf(event, EVENT_FORMAT, value, value, value);
  char chunk[MESSAGE_SIZE];
  int chunk_size = sprintf(chunk, "%x\r\n%s\r\n", event_size, event);
  for (int fd = 0; fd <= highest_fd; fd++) {
    if (is_watching[fd]) send(fd, chunk, chunk_size, MSG_NOSIGNAL);
  }
}

static void serve(int fd) {
  char request[MESSAGE_SIZE] = "";
  if (read(fd, request, sizeof request - 1) <= 0) {
    is_watching[fd] = false;
    close(fd);
    return;
  }
  send(fd, RESPONSE, strlen(RESPONSE), MSG_NOSIGNAL);
  if (strstr(request, "/watch")) is_watching[fd] = true;
  long value;
  if (sscanf(request, "POST /set/%ld", &value) == 1) broadcast(value);
}

int main(int argc, char **argv) {
  if (argc != 2) errx(EX_USAGE, "usage: broadcaster PORT");
  int listener = listen_on(atoi(argv[1]));
  epoll_fd = epoll_create1(0);
  register_socket(listener);
  for (;;) {
    struct epoll_event ready[MAX_EVENTS];
    int ready_count = epoll_wait(epoll_fd, ready, MAX_EVENTS, NO_TIMEOUT);
    for (int i = 0; i < ready_count; i++) {
      if (ready[i].data.fd == listener) {
        int client = accept4(listener, NULL, NULL, SOCK_NONBLOCK);
        register_socket(client);
      } else {
        serve(ready[i].data.fd);
      }
    }
  }
}
