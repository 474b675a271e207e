// Acknowledges requests in both `lines` and RESP, so that valkey-benchmark can be the peer of our client of `lines`. It stores only the
// key of the trial, and tells the number of writes as its applied index. Usage: empty_server PORT
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>
static struct { char in[1 << 16]; int held, lines_left; } peers[256];
static char out[1 << 20], kept[256];
int main(int argc, char **argv) {
  struct sockaddr_in at = {AF_INET, htons(atoi(argv[1])), {htonl(INADDR_LOOPBACK)}};
  int one = 1, listener = socket(AF_INET, SOCK_STREAM, 0), poller = epoll_create1(0);
  long writes = 0;
  signal(SIGPIPE, SIG_IGN);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  if (bind(listener, (void *)&at, sizeof at) || listen(listener, 128)) return 1;
  struct epoll_event event = {EPOLLIN, {.fd = listener}};
  epoll_ctl(poller, EPOLL_CTL_ADD, listener, &event);
  for (;;) {
    if (epoll_wait(poller, &event, 1, -1) != 1) continue;
    int fd = event.data.fd;
    if (fd == listener) {
      if ((event.data.fd = fd = accept(listener, 0, 0)) < 0 || fd > 255) return 1;
      peers[fd].held = peers[fd].lines_left = 0;
      epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event);
      continue;
    }
    char *line = peers[fd].in, *to = out, *end;
    int got = read(fd, line + peers[fd].held, sizeof peers[fd].in - peers[fd].held);
    if (got <= 0) { close(fd); continue; }
    char *stop = line + peers[fd].held + got;
    for (; (end = memchr(line, '\n', stop - line)); line = end + 1) {
      char *space;
      if (peers[fd].lines_left) { if (!--peers[fd].lines_left) writes++, memcpy(to, "+OK\r\n", 5), to += 5; }
      else if (*line == '*') peers[fd].lines_left = 2 * atoi(line + 1);
      else if ((space = memchr(line, ' ', end - line))) {
        memcpy(to, line, space - line), to += space - line;
        if (!memcmp(space, " status", 7)) to += sprintf(to, " ok leader 1 %ld\n", writes);
        else if (space[1] == 'g') to += sprintf(to, " ok %s\n", end[-1] == 'l' ? kept : "");
        else if (space[1] == 'd') *kept = 0, to += sprintf(to, " ok\n");
        else if (space[34] == 't') *end = 0, snprintf(kept, sizeof kept, "%s", strrchr(line, ' ') + 1), to += sprintf(to, " ok\n");
        else writes++, memcpy(to, " ok\n", 4), to += 4;
      }
    }
    memmove(peers[fd].in, line, peers[fd].held = stop - line);
    if (write(fd, out, to - out) < 0) close(fd);
  }
}
