/* The ceiling for HTTP on this machine: one thread that answers every read with the same bytes, without looking at it.
 * This costs only what the kernel costs; what a server costs beyond that is its own. The fixed answer is as long as
 * Unum's answer to GET /get, so that both move the same bytes.
 *
 *   cc -O2 -o responder responder.c && ./responder PORT [FILE]
 *
 * With a file it is a yardstick for durable writes: it reads all requests that wait, writes one page in place, syncs it, and then
 * answers them. A second thread for the disk was no faster on two cores.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { EVENTS = 128, REQUEST = 2048, PAGE = 4096 };

static const char ANSWER[] =
    "HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 2\r\n"
    "ETag: \"0.42\"\r\nCache-Control: no-store\r\n\r\n42";

static void fail(const char *what) {
  perror(what);
  exit(1);
}

static int listening(int port) {
  int yes = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  struct sockaddr_in address;
  memset(&address, 0, sizeof address);
  address.sin_family = AF_INET;
  address.sin_port = htons((unsigned short)port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (fd < 0) fail("socket");
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  if (bind(fd, (struct sockaddr *)&address, sizeof address) < 0) fail("bind");
  if (listen(fd, 512) < 0) fail("listen");
  return fd;
}

static void watch(int set, int fd) {
  struct epoll_event interest = {.events = EPOLLIN, .data.fd = fd};
  if (epoll_ctl(set, EPOLL_CTL_ADD, fd, &interest) < 0) close(fd);
}

static void welcome(int set, int listener) {
  int yes = 1, client;
  while ((client = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0) {
    setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    watch(set, client);
  }
}

static int asks(int client) {
  char request[REQUEST];
  if (recv(client, request, sizeof request, 0) > 0) return 1;
  close(client);
  return 0;
}

static void answer(int client) {
  if (send(client, ANSWER, sizeof ANSWER - 1, MSG_NOSIGNAL) != (ssize_t)(sizeof ANSWER - 1)) close(client);
}

static void store(int file) {
  static unsigned char page[PAGE];
  page[0]++;
  if (pwrite(file, page, PAGE, 0) != PAGE || fdatasync(file) < 0) fail("store");
}

int main(int count, char **arguments) {
  struct epoll_event ready[EVENTS];
  int set = epoll_create1(EPOLL_CLOEXEC), listener = listening(count > 1 ? atoi(arguments[1]) : 8090), file = -1;
  if (set < 0) fail("epoll_create1");
  if (count > 2 && (file = open(arguments[2], O_WRONLY | O_CREAT | O_EXCL, 0600)) < 0) fail(arguments[2]);
  watch(set, listener);
  for (;;) {
    int events = epoll_wait(set, ready, EVENTS, -1), waiting[EVENTS], writers = 0;
    for (int i = 0; i < events; i++) {
      int fd = ready[i].data.fd;
      if (fd == listener)
        welcome(set, listener);
      else if (!asks(fd))
        continue;
      else if (file < 0)
        answer(fd);
      else
        waiting[writers++] = fd;
    }
    if (writers > 0) store(file);
    for (int i = 0; i < writers; i++) answer(waiting[i]);
  }
}
