/*
 * locks PORT PORT FOLDER: two mounts on the driver's stand-in, and a Linux mount of the same drive in FOLDER, contend for a file.
 * Ends with 1 unless their share modes and byte-range locks exclude each other.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "wire.h"

enum { FILE_OPEN_IF = 3, READ_RIGHTS = 0x120089, WRITE_RIGHTS = 0x120116, DENY_WRITE = 2 };

static const Char name[] = u"\\contended";
static int failures;

static int connectTo(const char *port) {
  struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
  int mount = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(mount, (void *)&to, sizeof to)) perror(port), exit(1);
  return mount;
}

static Reply ask(int mount, Request q) {
  Reply r;
  ssize_t nameBytes = q.name * sizeof(Char);
  if (write(mount, &q, sizeof q) != sizeof q || write(mount, name, nameBytes) != nameBytes ||
      recv(mount, &r, sizeof r, MSG_WAITALL) != sizeof r)
    fprintf(stderr, "a mount does not answer\n"), exit(1);
  return r;
}

static Reply openOn(int mount, uint32_t access, uint32_t denies) {
  return ask(mount, (Request){ .call = ASK_CREATE, .access = access, .denies = denies, .disposition = FILE_OPEN_IF,
                               .name = sizeof name / sizeof(Char) - 1 });
}

static Status call(int mount, uint32_t what, Reply file, int64_t offset, uint32_t options) {
  return ask(mount, (Request){ .call = what, .handle = file.value, .offset = offset, .length = 10, .options = options }).status;
}

static int lockOnLinux(int file, short type, off_t offset) {
  return fcntl(file, F_SETLK, &(struct flock){ .l_type = type, .l_start = offset, .l_len = 10 });
}

static void expect(const char *what, Status expected, Status found) {
  if (found != expected) failures++, printf("%s: %08x instead of %08x\n", what, found, expected);
}

int main(int count, char **arguments) {
  if (count != 4 || chdir(arguments[3])) return fprintf(stderr, "usage: locks PORT PORT FOLDER\n"), 2;
  enum { SHARED = FAIL_IMMEDIATELY, EXCLUSIVE = FAIL_IMMEDIATELY | EXCLUSIVE_LOCK };
  int first = connectTo(arguments[1]), second = connectTo(arguments[2]);

  Reply a = openOn(first, READ_RIGHTS, DENY_WRITE);
  expect("a reader that denies writing", SUCCESS, a.status);
  if (failures) return 1;
  expect("a writer on the other mount", SHARING_VIOLATION, openOn(second, WRITE_RIGHTS, 0).status);
  call(first, ASK_CLOSE, a, 0, 0);
  Reply b = openOn(second, WRITE_RIGHTS, 0);
  expect("that writer, once the reader has closed", SUCCESS, b.status);
  expect("a reader that denies writing, beside it", SHARING_VIOLATION, openOn(first, READ_RIGHTS, DENY_WRITE).status);
  a = openOn(first, READ_RIGHTS, 0);
  expect("a reader that allows writing", SUCCESS, a.status);
  if (failures) return 1;

  int file = open("contended", O_RDWR);
  expect("an exclusive lock", SUCCESS, call(first, ASK_LOCK, a, 0, EXCLUSIVE));
  expect("a shared lock on the other mount", LOCK_NOT_GRANTED, call(second, ASK_LOCK, b, 5, SHARED));
  expect("a shared lock on Linux", -1, lockOnLinux(file, F_RDLCK, 5));
  expect("the unlock", SUCCESS, call(first, ASK_UNLOCK, a, 0, 0));
  expect("the shared lock on the other mount again", SUCCESS, call(second, ASK_LOCK, b, 5, SHARED));
  expect("the shared lock on Linux again", 0, lockOnLinux(file, F_RDLCK, 5));
  call(second, ASK_CLOSE, b, 0, 0);
  expect("an exclusive lock beside that of Linux", LOCK_NOT_GRANTED, call(first, ASK_LOCK, a, 0, EXCLUSIVE));
  close(file);
  expect("the exclusive lock after all others have closed", SUCCESS, call(first, ASK_LOCK, a, 0, EXCLUSIVE));
  call(first, ASK_CLOSE, a, 0, 0);
  return failures != 0;
}
