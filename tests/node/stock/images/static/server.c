// Responds to HTTP requests with the greeting from a fixed path. After SIGTERM, it completes the running requests.
#define _GNU_SOURCE
#include <err.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define CONFIG "/etc/server/server.conf"

static char greeting[64];
static volatile sig_atomic_t is_stopping;

static void stop(int number) { is_stopping = number; }

static void load(void) {
  char line[256];
  FILE *file = fopen(CONFIG, "r");
  if (!file) err(1, "cannot open " CONFIG);
  while (fgets(line, sizeof line, file)) {
    if (line[0] != '\n' && sscanf(line, "greeting %63s", greeting) != 1) errx(1, "invalid setting: %s", line);
  }
  fclose(file);
}

static void respond(int connection) {
  char line[256];
  int length = 0;
  FILE *request = fdopen(connection, "r");
  while (fgets(line, sizeof line, request) && strcmp(line, "\r\n")) sscanf(line, "Content-Length: %d", &length);
  while (length > 0 && fgetc(request) != EOF) length--;
  dprintf(connection, "HTTP/1.0 200 OK\r\n\r\n%s\n", greeting);
}

int main(void) {
  signal(SIGTERM, stop);
  signal(SIGCHLD, SIG_IGN);
  load();
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  if (bind(listener, &address, sizeof address) || listen(listener, 128)) err(1, "cannot listen");
  while (!is_stopping) {
    if (poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, 200) < 1) continue;
    int connection = accept(listener, NULL, NULL);
    if (connection >= 0 && fork() == 0) {
      close(listener);
      respond(connection);
      return 0;
    }
    close(connection);
  }
  close(listener);
  // Because SIGCHLD is ignored, this call waits for all children.
  wait(NULL);
}
