/*
 * bridge FOLDER PORT: a folder of Linux whose files are those of the drive that is mounted on the driver's stand-in. Wine makes it
 * a drive letter, and so its programs work through Dokan's calls. Ends when the stand-in does, or when the folder is unmounted.
 */
#define FUSE_USE_VERSION 31
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include "wire.h"

enum { FILE_OPEN = 1, FILE_CREATE, FILE_OPEN_IF, FILE_OVERWRITE, FILE_OVERWRITE_IF };
enum { ATTRIBUTES = 0x80, WRITE_ATTRIBUTES = 0x100, READ_RIGHTS = 0x120089, WRITE_RIGHTS = 0x120116, DELETE_RIGHTS = 0x110080 };
enum { DIRECTORY_FILE = 1, NON_DIRECTORY_FILE = 0x40, READ_ONLY = 1, NORMAL = 0x80, IS_DIRECTORY = 0x10 };

static int connection;
static char *body;

static void transfer(void *data, size_t bytes, int out) {
  for (char *at = data; bytes > 0;) {
    ssize_t n = out ? write(connection, at, bytes) : read(connection, at, bytes);
    if (n <= 0) _exit(0);
    at += n;
    bytes -= n;
  }
}

/* ---- names, times, errors ---- */

static uint32_t toWide(const char *text, Char *wide) {
  uint32_t n = 0;
  for (const unsigned char *c = (const void *)text; *c;) {
    uint32_t p = *c++;
    int more = p >= 0xF0 ? 3 : p >= 0xE0 ? 2 : p >= 0xC0 ? 1 : 0;
    if (more) p &= 0x3F >> more;
    while (more-- && *c) p = p << 6 | (*c++ & 0x3F);
    if (p > 0xFFFF) {
      wide[n++] = 0xD800 | (p - 0x10000) >> 10;
      p = 0xDC00 | ((p - 0x10000) & 0x3FF);
    }
    wide[n++] = p == '/' ? '\\' : p;
  }
  return n;
}

static void toText(const Char *wide, char *text) {
  while (*wide) {
    uint32_t p = *wide++;
    if ((p & 0xFC00) == 0xD800) p = 0x10000 + ((p & 0x3FF) << 10 | (*wide++ & 0x3FF));
    int more = p < 0x80 ? 0 : p < 0x800 ? 1 : p < 0x10000 ? 2 : 3;
    static const unsigned char first[] = { 0, 0xC0, 0xE0, 0xF0 };
    *text++ = first[more] | p >> 6 * more;
    while (more--) *text++ = 0x80 | (p >> 6 * more & 0x3F);
  }
  *text = 0;
}

static const int64_t epoch = 116444736000000000; /* 1970 in Windows' steps of 100 ns since 1601 */

static struct timespec toTime(uint64_t t) {
  int64_t steps = (int64_t)t - epoch;
  int64_t seconds = steps / 10000000 - (steps % 10000000 < 0);
  return (struct timespec){ .tv_sec = seconds, .tv_nsec = (steps - seconds * 10000000) * 100 };
}

static int toErrno(Status s) {
  switch ((uint32_t)s) {
  case 0: case 0xC0000011: return 0;
  case 0xC0000034: case 0xC000003A: case 0xC0000033: return -ENOENT;
  case 0xC0000035: return -EEXIST;
  case 0xC0000022: case 0xC0000121: case 0xC0000056: return -EACCES;
  case 0xC0000043: return -EBUSY;
  case 0xC000007F: return -ENOSPC;
  case 0xC00000BA: return -EISDIR;
  case 0xC0000101: return -ENOTEMPTY;
  case 0xC0000103: return -ENOTDIR;
  default: fprintf(stderr, "bridge: status %08x\n", (uint32_t)s); return -EIO;
  }
}

/* ---- calls ---- */

static Reply ask(Request q, const char *name, const void *data) {
  static Char wide[MAX_NAME];
  q.name = name ? toWide(name, wide) : 0;
  transfer(&q, sizeof q, 1);
  transfer(wide, q.name * sizeof(Char), 1);
  transfer((void *)data, q.bytes, 1);
  Reply r;
  transfer(&r, sizeof r, 0);
  transfer(body, r.bytes, 0);
  return r;
}

static int create(const char *path, uint32_t access, uint32_t disposition, uint32_t options, uint64_t *handle) {
  Reply r = ask((Request){ .call = ASK_CREATE, .access = access, .attributes = NORMAL, .disposition = disposition, .options = options },
                path, 0);
  *handle = r.value;
  return toErrno(r.status);
}

static int simple(uint32_t call, uint64_t handle, int64_t offset) {
  return toErrno(ask((Request){ .call = call, .handle = handle, .offset = offset }, 0, 0).status);
}

static void fillStat(const Basic *b, uint64_t size, struct stat *st) {
  memset(st, 0, sizeof *st);
  st->st_mode = b->attributes & IS_DIRECTORY ? S_IFDIR | 0755 : S_IFREG | (b->attributes & READ_ONLY ? 0555 : 0755);
  st->st_nlink = 1;
  st->st_size = size;
  st->st_blocks = (size + 511) / 512;
  st->st_uid = getuid();
  st->st_gid = getgid();
  st->st_atim = toTime(b->accessed);
  st->st_mtim = st->st_ctim = toTime(b->written);
}

static int getAttributes(const char *path, struct stat *st, struct fuse_file_info *file) {
  uint64_t handle = file ? file->fh : 0;
  int error = file ? 0 : create(path, ATTRIBUTES, FILE_OPEN, 0, &handle);
  if (error) return error;
  Reply r = ask((Request){ .call = ASK_DETAILS, .handle = handle }, 0, 0);
  Details d;
  memcpy(&d, body, sizeof d);
  if (!file) simple(ASK_CLOSE, handle, 0);
  fillStat(&d.basic, (uint64_t)d.sizeHigh << 32 | d.sizeLow, st);
  st->st_ino = (uint64_t)d.indexHigh << 32 | d.indexLow;
  return toErrno(r.status);
}

static int list(const char *path, void *to, fuse_fill_dir_t add, off_t offset, struct fuse_file_info *file, enum fuse_readdir_flags f) {
  (void)offset, (void)file, (void)f;
  uint64_t handle;
  int error = create(path, READ_RIGHTS, FILE_OPEN, DIRECTORY_FILE, &handle);
  if (error) return error;
  Reply r = ask((Request){ .call = ASK_FIND, .handle = handle }, 0, 0);
  add(to, ".", 0, 0, 0);
  add(to, "..", 0, 0, 0);
  for (uint32_t at = 0; at < r.bytes; at += sizeof(Found)) {
    Found found;
    char name[1100];
    memcpy(&found, body + at, sizeof found);
    toText(found.name, name);
    add(to, name, 0, 0, 0);
  }
  simple(ASK_CLOSE, handle, 0);
  return toErrno(r.status);
}

static uint32_t rights(int flags) {
  int mode = flags & O_ACCMODE;
  return WRITE_ATTRIBUTES | (mode == O_WRONLY ? WRITE_RIGHTS : mode == O_RDWR ? READ_RIGHTS | WRITE_RIGHTS : READ_RIGHTS);
}

static int openFile(const char *path, struct fuse_file_info *file) {
  return create(path, rights(file->flags), file->flags & O_TRUNC ? FILE_OVERWRITE : FILE_OPEN, NON_DIRECTORY_FILE, &file->fh);
}

static int createFile(const char *path, mode_t mode, struct fuse_file_info *file) {
  (void)mode;
  uint32_t disposition = file->flags & O_EXCL ? FILE_CREATE : file->flags & O_TRUNC ? FILE_OVERWRITE_IF : FILE_OPEN_IF;
  return create(path, rights(file->flags), disposition, NON_DIRECTORY_FILE, &file->fh);
}

static int readFile(const char *path, char *to, size_t bytes, off_t at, struct fuse_file_info *file) {
  (void)path;
  Reply r = ask((Request){ .call = ASK_READ, .handle = file->fh, .length = bytes, .offset = at }, 0, 0);
  memcpy(to, body, r.bytes);
  int error = toErrno(r.status);
  return error ? error : (int)r.bytes;
}

static int writeFile(const char *path, const char *from, size_t bytes, off_t at, struct fuse_file_info *file) {
  (void)path;
  Reply r = ask((Request){ .call = ASK_WRITE, .handle = file->fh, .bytes = bytes, .offset = at }, 0, from);
  int error = toErrno(r.status);
  return error ? error : (int)r.value;
}

static int truncateFile(const char *path, off_t size, struct fuse_file_info *file) {
  uint64_t handle = file ? file->fh : 0;
  int error = file ? 0 : create(path, WRITE_RIGHTS, FILE_OPEN, 0, &handle);
  if (error) return error;
  error = simple(ASK_END, handle, size);
  if (!file) simple(ASK_CLOSE, handle, 0);
  return error;
}

static int releaseFile(const char *path, struct fuse_file_info *file) {
  (void)path;
  return simple(ASK_CLOSE, file->fh, 0);
}

static int syncFile(const char *path, int dataOnly, struct fuse_file_info *file) {
  (void)path, (void)dataOnly;
  return simple(ASK_FLUSH, file->fh, 0);
}

static int removeAny(const char *path, uint32_t options) {
  uint64_t handle;
  int error = create(path, DELETE_RIGHTS, FILE_OPEN, options, &handle);
  if (error) return error;
  error = simple(ASK_DELETE, handle, 0);
  simple(ASK_CLOSE, handle, 0);
  return error;
}

static int removeFile(const char *path) { return removeAny(path, NON_DIRECTORY_FILE); }
static int removeDirectory(const char *path) { return removeAny(path, DIRECTORY_FILE); }

static int makeDirectory(const char *path, mode_t mode) {
  (void)mode;
  uint64_t handle;
  int error = create(path, READ_RIGHTS, FILE_CREATE, DIRECTORY_FILE, &handle);
  if (!error) simple(ASK_CLOSE, handle, 0);
  return error;
}

static int renameAny(const char *path, const char *to, unsigned flags) {
  uint64_t handle;
  if (flags & ~RENAME_NOREPLACE) return -EINVAL;
  int error = create(path, DELETE_RIGHTS, FILE_OPEN, 0, &handle);
  if (error) return error;
  Reply r = ask((Request){ .call = ASK_MOVE, .handle = handle, .options = !(flags & RENAME_NOREPLACE) }, to, 0);
  simple(ASK_CLOSE, handle, 0);
  return toErrno(r.status);
}

static int setBasic(const char *path, struct fuse_file_info *file, Basic basic) {
  uint64_t handle = file ? file->fh : 0;
  int error = file ? 0 : create(path, WRITE_ATTRIBUTES, FILE_OPEN, 0, &handle);
  if (error) return error;
  error = toErrno(ask((Request){ .call = ASK_BASIC, .handle = handle, .bytes = sizeof basic }, 0, &basic).status);
  if (!file) simple(ASK_CLOSE, handle, 0);
  return error;
}

static uint64_t fromTime(const struct timespec *t) {
  struct timespec now;
  if (t->tv_nsec == UTIME_OMIT) return 0;
  if (t->tv_nsec == UTIME_NOW) {
    clock_gettime(CLOCK_REALTIME, &now);
    t = &now;
  }
  return t->tv_sec * 10000000 + t->tv_nsec / 100 + epoch;
}

static int setTimes(const char *path, const struct timespec t[2], struct fuse_file_info *file) {
  return setBasic(path, file, (Basic){ .accessed = fromTime(t), .written = fromTime(t + 1) });
}

static int setMode(const char *path, mode_t mode, struct fuse_file_info *file) {
  return setBasic(path, file, (Basic){ .attributes = mode & 0222 ? NORMAL : READ_ONLY });
}

static int space(const char *path, struct statvfs *v) {
  (void)path;
  Reply r = ask((Request){ .call = ASK_SPACE }, 0, 0);
  uint64_t n[3];
  memcpy(n, body, sizeof n);
  *v = (struct statvfs){ .f_bsize = 4096, .f_frsize = 4096, .f_bavail = n[0] / 4096, .f_blocks = n[1] / 4096, .f_bfree = n[2] / 4096,
                         .f_namemax = 255 };
  return toErrno(r.status);
}

static const struct fuse_operations operations = {
  .getattr = getAttributes, .readdir = list, .open = openFile, .create = createFile, .read = readFile, .write = writeFile,
  .truncate = truncateFile, .release = releaseFile, .fsync = syncFile, .unlink = removeFile, .rmdir = removeDirectory,
  .mkdir = makeDirectory, .rename = renameAny, .utimens = setTimes, .chmod = setMode, .statfs = space,
};

int main(int count, char **arguments) {
  if (count != 3) return fprintf(stderr, "usage: bridge FOLDER PORT\n"), 2;
  struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons(atoi(arguments[2])), .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
  for (int tries = 0;; tries++) {
    connection = socket(AF_INET, SOCK_STREAM, 0);
    if (!connect(connection, (void *)&to, sizeof to)) break;
    if (tries == 600) return fprintf(stderr, "bridge: nobody listens on port %s\n", arguments[2]), 1;
    close(connection);
    usleep(100000);
  }
  int yes = 1;
  setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  body = malloc(MAX_BODY);
  /* Wine looks at each folder on the way to a file again and again: a hundred calls for each file that is copied. */
  char *fuse[] = { arguments[0], "-f", "-s", "-o", "fsname=dokan-bridge,attr_timeout=1,entry_timeout=1", arguments[1] };
  return fuse_main(6, fuse, &operations, 0);
}
