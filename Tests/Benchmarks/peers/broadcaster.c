/* The floor for a delivery on this machine: one thread that writes the bytes of Unum's event to each watcher.
 *
 *   cc -O2 -o broadcaster broadcaster.c && ./broadcaster PORT
 *
 * It takes each read for one request, and answers 200. /watch subscribes, and /set/VALUE sends the event.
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
#include <unistd.h>

/* DESCRIPTORS is Linux's default ceiling for the open files of a process. */
enum { EVENTS = 256, MESSAGE = 512, DESCRIPTORS = 1 << 20 };

static const char ANSWER[] = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
static bool is_watching[DESCRIPTORS];
static int poller, highest;

static void add(int fd) {
  if (epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.fd = fd}})) err(1, "a new socket");
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (fd > highest) highest = fd;
}

static void broadcast(long value) {
  char event[MESSAGE / 2], chunk[MESSAGE];
  int size = sprintf(event, "id: 10.%1$ld\nevent: value\ndata: {\"generation\":10,\"text\":\"%1$ld\",\"value\":%1$ld}\n\n", value);
  size = sprintf(chunk, "%x\r\n%s\r\n", size, event);
  for (int fd = 0; fd <= highest; fd++)
    if (is_watching[fd]) send(fd, chunk, size, MSG_NOSIGNAL);
}

static void serve(int fd) {
  char request[MESSAGE] = "";
  long value;
  if (read(fd, request, sizeof request - 1) <= 0) {
    is_watching[fd] = false;
    close(fd);
    return;
  }
  send(fd, ANSWER, sizeof ANSWER - 1, MSG_NOSIGNAL);
  if (strstr(request, "/watch")) is_watching[fd] = true;
  if (sscanf(request, "POST /set/%ld", &value) == 1) broadcast(value);
}

int main(int count, char **arguments) {
  if (count != 2) errx(64, "usage: broadcaster PORT");
  struct sockaddr_in address = {AF_INET, htons(atoi(arguments[1])), {htonl(INADDR_LOOPBACK)}};
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, SOMAXCONN)) err(1, "listen");
  poller = epoll_create1(0);
  add(listener);
  for (;;) {
    struct epoll_event ready[EVENTS];
    int events = epoll_wait(poller, ready, EVENTS, -1);
    for (int i = 0; i < events; i++) {
      if (ready[i].data.fd == listener)
        add(accept4(listener, NULL, NULL, SOCK_NONBLOCK));
      else
        serve(ready[i].data.fd);
    }
  }
}
