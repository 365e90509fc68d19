/* Serves the driver's side on loopback, for bridge.c and locks.c. */
#ifdef _WIN32
#define closesocket closesocket
#else
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#define SOCKET int
#define closesocket close
#endif
#include "wire.h"

static int transfer(SOCKET s, void *data, int bytes, int out) {
  for (char *at = data; bytes > 0;) {
    int n = out ? send(s, at, bytes, 0) : recv(s, at, bytes, 0);
    if (n <= 0) return 0;
    at += n;
    bytes -= n;
  }
  return 1;
}

static Reply handle(const Request *q, Char *name, char *body) {
  Handle *h = (Handle *)(uintptr_t)q->handle;
  Reply r = { 0 };
  uint32_t done = 0;
  int32_t count = 0;
  switch (q->call) {
  case ASK_CREATE:
    r.status = DrvCreate(name, q->access, q->attributes, 7 & ~q->denies, q->disposition, q->options, &h, &count);
    r.value = (uintptr_t)h;
    break;
  case ASK_CLOSE: DrvClose(h); break;
  case ASK_READ:
    r.status = DrvRead(h, body, q->length, &done, q->offset, 0);
    r.bytes = done;
    break;
  case ASK_WRITE:
    r.status = DrvWrite(h, body, q->bytes, &done, q->offset, 0);
    r.value = done;
    break;
  case ASK_FLUSH: r.status = DrvFlush(h); break;
  case ASK_DETAILS:
    r.status = DrvDetails(h, (Details *)body);
    r.bytes = sizeof(Details);
    break;
  case ASK_BASIC: r.status = DrvSetBasic(h, (Basic *)body); break;
  case ASK_END: r.status = DrvSetEnd(h, q->offset); break;
  case ASK_FIND:
    r.status = DrvFind(h, (Char[]){ '*', 0 }, (Found *)body, MAX_BODY / sizeof(Found), &count);
    r.bytes = (count > MAX_BODY / (int)sizeof(Found) ? MAX_BODY / (int)sizeof(Found) : count) * sizeof(Found);
    break;
  case ASK_DELETE: r.status = DrvSetDelete(h, 1); break;
  case ASK_MOVE: r.status = DrvMove(h, name, q->options); break;
  case ASK_LOCK: r.status = DrvLock(h, q->offset, q->length, q->options); break;
  case ASK_UNLOCK: r.status = DrvUnlock(h, q->offset, q->length); break;
  case ASK_SPACE:
    r.status = DrvSpace((uint64_t *)body, (uint64_t *)body + 1, (uint64_t *)body + 2);
    r.bytes = 24;
    break;
  }
  return r;
}

static void *converse(void *connection) {
  SOCKET s = (SOCKET)(uintptr_t)connection;
  char *body = malloc(MAX_BODY);
  Char *name = malloc(MAX_NAME * sizeof(Char));
  Request q;
  while (transfer(s, &q, sizeof q, 0) && q.name < MAX_NAME && q.bytes <= MAX_BODY && q.length <= MAX_BODY &&
         transfer(s, name, q.name * sizeof(Char), 0) && transfer(s, body, q.bytes, 0)) {
    name[q.name] = 0;
    Reply r = handle(&q, name, body);
    if (!transfer(s, &r, sizeof r, 1) || !transfer(s, body, r.bytes, 1)) break;
  }
  closesocket(s);
  free(body);
  free(name);
  return 0;
}

static void *serving(void *port) {
#ifdef _WIN32
  WSADATA version;
  WSAStartup(0x202, &version);
#endif
  SOCKET listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in at = { .sin_family = AF_INET, .sin_port = htons((uint16_t)(uintptr_t)port), .sin_addr.s_addr = htonl(0x7F000001) };
  int yes = 1;
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, (void *)&yes, sizeof yes);
  if (bind(listener, (void *)&at, sizeof at) || listen(listener, 1)) complain("the port for the bridge is taken");
  for (SOCKET s; (s = accept(listener, 0, 0)) != (SOCKET)-1;) {
    pthread_t thread;
    setsockopt(s, IPPROTO_TCP, 1 /* TCP_NODELAY */, (void *)&yes, sizeof yes);
    pthread_create(&thread, 0, converse, (void *)(uintptr_t)s);
    pthread_detach(thread);
  }
  closesocket(listener);
  return 0;
}

static void serve(int port) {
  pthread_t thread;
  pthread_create(&thread, 0, serving, (void *)(uintptr_t)port);
  pthread_detach(thread);
}
