/*
 * Takes the place of Dokan's library and driver, for tests: a file system is mounted through the same functions, and what Windows'
 * programs would have the driver do is asked for through those that begin with Drv. It follows the driver's rules and notes each
 * one that the file system breaks (DrvComplaints). Builds for Linux and, with mingw, for Windows.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include "dokan.h"
#ifdef _WIN32
#include <winsock2.h>
#include <windows.h>
#define API __declspec(dllexport)
#else
#define API __attribute__((visibility("default")))
#endif

enum { DIRECTORY_FILE = 1, NON_DIRECTORY_FILE = 0x40, BACKUP_INTENT = 0x4000, DELETE_ON_CLOSE = 0x1000, READ_ONLY = 1, IS_DIRECTORY = 16 };
enum { READ_DATA = 1, WRITE_DATA = 2, APPEND_DATA = 4, EXECUTE = 0x20, DELETE_RIGHT = 0x10000 };
enum { LIST_DIRECTORY = 1, DELETE_CHILD = 0x40, ATTRIBUTES_RIGHT = 0x80, SYNCHRONIZE_RIGHT = 0x100000, MAXIMUM_RIGHTS = 0x2000000 };
enum { SUPERSEDE, OPEN, CREATE, OPEN_IF, OVERWRITE, OVERWRITE_IF };

typedef void (*Closed)(void *, uint8_t timedOut);
typedef struct Waiting { struct Waiting *next; Closed callback; void *context; } Waiting;

typedef struct { /* one mounted file system */
  Options *options;
  Operations *call;
  int running;
  Waiting *waiting;
} Drive;

/* What is known of a name that is open: one for all its handles, whatever case they were opened by. */
typedef struct File {
  struct File *next;
  Char *name;
  int opens, handles, isDirectory, deletePending;
  int readers, writers, deleters, shareRead, shareWrite, shareDelete;
} File;

typedef struct { File *file; Info info; uint32_t access, share; int counted, deleteOnClose, cleanedUp; } Handle;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t closed = PTHREAD_COND_INITIALIZER;
static Drive *drive; /* a process of the tests has one at a time */
static File *files;
static char complaints[4096];

static void complain(const char *what) {
  pthread_mutex_lock(&mutex);
  size_t used = strlen(complaints);
  snprintf(complaints + used, sizeof complaints - used, "%s\n", what);
  FILE *log = getenv("DOKAN_STANDIN_LOG") ? fopen(getenv("DOKAN_STANDIN_LOG"), "a") : 0;
  if (log) fprintf(log, "%s\n", what), fclose(log);
  pthread_mutex_unlock(&mutex);
}

/*
 * ---- threads and time ----
 * The library fetches requests with one thread per processor, and that thread serves the request. Other requests queue in the
 * driver, where their timeout runs and cannot be extended. With batching, a thread that has answered fetches all that are queued,
 * and the additional ones get temporary threads.
 */

enum { PROCESSORS = 2, BATCHING = 1 << 12, MIN_TIMEOUT = 15000, MAX_TIMEOUT = 300000 };

typedef struct Call { struct Call *next; int64_t deadline; int fetched, onFetchingThread, extended; } Call;

static __thread Call current;
static Call *calls; /* oldest first */
static int idleThreads;
static int64_t timeoutMillis, skippedMillis;
static pthread_cond_t callsChanged = PTHREAD_COND_INITIALIZER;

static int64_t now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000 + t.tv_nsec / 1000000 + skippedMillis;
}

static void begin(void) {
  pthread_mutex_lock(&mutex);
  current = (Call){ .deadline = now() + timeoutMillis, .fetched = idleThreads > 0, .onFetchingThread = idleThreads > 0 };
  idleThreads -= current.fetched;
  Call **last = &calls;
  while (*last) last = &(*last)->next;
  *last = &current;
  while (!current.fetched) pthread_cond_wait(&callsChanged, &mutex);
  pthread_mutex_unlock(&mutex);
}

static void checkTime(void) {
  if (now() > current.deadline) complain("a call has timed out: its program gets an error, though it may still be executed");
}

static void end(void) {
  checkTime();
  pthread_mutex_lock(&mutex);
  Call **at = &calls, *next = 0;
  while (*at != &current) at = &(*at)->next;
  *at = current.next;
  for (Call *c = calls; c && (!next || drive->options->options & BATCHING); c = c->next) {
    if (!c->fetched) next = c;
    c->fetched = 1;
  }
  if (next) next->onFetchingThread = current.onFetchingThread;
  else idleThreads += current.onFetchingThread;
  pthread_cond_broadcast(&callsChanged);
  pthread_mutex_unlock(&mutex);
}

/* How many calls have a thread, or else wait in the driver. */
API int32_t DrvCalls(int32_t fetched) {
  int32_t n = 0;
  pthread_mutex_lock(&mutex);
  for (Call *c = calls; c; c = c->next) n += c->fetched == fetched;
  pthread_mutex_unlock(&mutex);
  return n;
}

/* Advances the driver's clock, and waits until each call that has a thread has extended its timeout or ended. */
API void DrvSkip(int32_t millis) {
  pthread_mutex_lock(&mutex);
  skippedMillis += millis;
  for (Call *c = calls; c; c = c->next) c->extended = 0;
  for (Call *c = calls; c;) {
    if (!c->fetched || c->extended) {
      c = c->next;
      continue;
    }
    pthread_cond_wait(&callsChanged, &mutex);
    c = calls;
  }
  pthread_mutex_unlock(&mutex);
}

/* ---- names ---- */

static Char fold(Char c) { return c >= 'a' && c <= 'z' ? c - 32 : c; }

static int same(const Char *a, const Char *b) {
  while (*a && fold(*a) == fold(*b)) a++, b++;
  return fold(*a) == fold(*b);
}

static Char *copy(const Char *s) {
  size_t n = 0;
  while (s[n]) n++;
  return memcpy(malloc((n + 1) * sizeof(Char)), s, (n + 1) * sizeof(Char));
}

static File *fileOf(const Char *name) {
  File *f = files;
  while (f && !same(f->name, name)) f = f->next;
  if (!f) {
    f = calloc(1, sizeof *f);
    f->name = copy(name);
    f->next = files;
    files = f;
  }
  f->opens++;
  return f;
}

static void release(File *f) {
  if (--f->opens) return;
  File **at = &files;
  while (*at != f) at = &(*at)->next;
  *at = f->next;
  free(f->name);
  free(f);
}

/* ---- share modes, as IoCheckShareAccess has them ---- */

static int reads(uint32_t access) { return (access & (READ_DATA | EXECUTE)) != 0; }
static int writes(uint32_t access) { return (access & (WRITE_DATA | APPEND_DATA)) != 0; }
static int deletes(uint32_t access) { return (access & DELETE_RIGHT) != 0; }

static int conflicts(File *f, uint32_t access, uint32_t share) {
  int counted = f->readers + f->writers + f->deleters ? 1 : 0;
  if (!counted || !(reads(access) || writes(access) || deletes(access))) return 0;
  return (reads(access) && f->shareRead < f->handles) || (writes(access) && f->shareWrite < f->handles) ||
         (deletes(access) && f->shareDelete < f->handles) || (f->readers && !(share & 1)) || (f->writers && !(share & 2)) ||
         (f->deleters && !(share & 4));
}

/* Handles without a right to data or deletion count for nobody: they are added as if they shared everything. */
static void count(Handle *h, int by) {
  int counts = reads(h->access) || writes(h->access) || deletes(h->access);
  File *f = h->file;
  f->handles += by;
  f->readers += reads(h->access) * by;
  f->writers += writes(h->access) * by;
  f->deleters += deletes(h->access) * by;
  f->shareRead += (!counts || (h->share & 1)) * by;
  f->shareWrite += (!counts || (h->share & 2) != 0) * by;
  f->shareDelete += (!counts || (h->share & 4) != 0) * by;
}

/* ---- what a file system calls ---- */

API void DokanInit(void) {}
API void DokanShutdown(void) {}
API uint32_t DokanVersion(void) { return 231; }
API uint32_t DokanDriverVersion(void) { return 400; }

API Status DokanNtStatusFromWin32(int32_t error) {
  return error == 5 ? ACCESS_DENIED : error == 87 ? INVALID_PARAMETER : error == 1117 ? IO_DEVICE_ERROR : (Status)0xC0000001;
}

static Info newInfo(void) { return (Info){ .options = drive->options, .process = 4242 }; }

static void *tellMounted(void *nothing) {
  Info info = newInfo();
  drive->call->mounted(drive->options->mountPoint, &info);
  return nothing;
}

static int32_t refusal;

/* What mounting says next, once: an error of Dokan's library (dokan.h, DOKAN_ERROR and below). */
API void DrvRefuse(int32_t error) { refusal = error; }

static void serve(int port);

API int32_t DokanCreateFileSystem(Options *options, Operations *call, void **handle) {
  int32_t refused = refusal;
  refusal = 0;
  if (refused) return refused;
  drive = calloc(1, sizeof *drive);
  *drive = (Drive){ .options = options, .call = call, .running = 1 };
  *handle = drive;
  complaints[0] = 0;
  files = 0; /* what a test that failed left open */
  timeoutMillis = options->timeoutMillis;
  timeoutMillis = timeoutMillis < MIN_TIMEOUT ? MIN_TIMEOUT : timeoutMillis > MAX_TIMEOUT ? MAX_TIMEOUT : timeoutMillis;
  idleThreads = PROCESSORS;
  if (getenv("DOKAN_STANDIN_PORT")) serve(atoi(getenv("DOKAN_STANDIN_PORT")));
  pthread_t thread; /* Dokan's calls come from threads that .NET did not make. */
  pthread_create(&thread, 0, tellMounted, 0);
  pthread_join(thread, 0);
  return 0;
}

static void unmount(Drive *d) {
  pthread_mutex_lock(&mutex);
  int was = d->running;
  Waiting *w = d->waiting;
  d->running = 0;
  d->waiting = 0;
  pthread_cond_broadcast(&closed);
  pthread_mutex_unlock(&mutex);
  if (was) {
    Info info = newInfo();
    d->call->unmounted(&info);
  }
  while (w) {
    Waiting *next = w->next;
    w->callback(w->context, 0);
    w = next;
  }
}

/* The library waits for its threads. */
API void DokanCloseHandle(Drive *d) {
  unmount(d);
  pthread_mutex_lock(&mutex);
  while (calls) pthread_cond_wait(&callsChanged, &mutex);
  pthread_mutex_unlock(&mutex);
}

API int32_t DokanIsFileSystemRunning(Drive *d) { return d && d->running; }

API uint32_t DokanWaitForFileSystemClosed(Drive *d, uint32_t millis) {
  pthread_mutex_lock(&mutex);
  while (d->running && millis) pthread_cond_wait(&closed, &mutex);
  int running = d->running;
  pthread_mutex_unlock(&mutex);
  return running ? 258 : 0;
}

API int32_t DokanRegisterWaitForFileSystemClosed(Drive *d, void **wait, Closed callback, void *context, uint32_t millis) {
  (void)millis;
  Waiting *w = malloc(sizeof *w);
  *w = (Waiting){ d->waiting, callback, context };
  pthread_mutex_lock(&mutex);
  *wait = d->waiting = w;
  pthread_mutex_unlock(&mutex);
  return 1;
}

API int32_t DokanUnregisterWaitForFileSystemClosed(void *wait, int32_t forCallbacks) {
  (void)wait, (void)forCallbacks;
  return 1;
}

API int32_t DokanRemoveMountPoint(const Char *mountPoint) {
  (void)mountPoint;
  if (drive) unmount(drive);
  return drive != 0;
}

API int32_t DokanUnmount(Char letter) { return letter ? DokanRemoveMountPoint(0) : 0; }

/* Called from the thread that serves the call. */
API int32_t DokanResetTimeout(uint32_t millis, Info *info) {
  (void)info;
  checkTime();
  pthread_mutex_lock(&mutex);
  current.deadline = now() + (millis > MAX_TIMEOUT ? MAX_TIMEOUT : millis);
  current.extended = 1;
  pthread_cond_broadcast(&callsChanged);
  pthread_mutex_unlock(&mutex);
  return 1;
}

API void *DokanOpenRequestorToken(Info *info) {
  (void)info;
#ifdef _WIN32
  HANDLE token;
  if (OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY | TOKEN_DUPLICATE, &token)) return token;
#endif
  return (void *)-1;
}

API void DokanMapKernelToUserCreateFileFlags(uint32_t access, uint32_t attributes, uint32_t options, uint32_t disposition,
                                             uint32_t *userAccess, uint32_t *userFlags, uint32_t *userDisposition) {
  static const uint32_t flags[][2] = { { 2, 0x80000000 }, { 4, 0x08000000 }, { 8, 0x20000000 }, { 0x800, 0x10000000 },
                                       { 0x1000, 0x04000000 }, { 0x4000, 0x02000000 }, { 0x200000, 0x00200000 } };
  static const uint32_t rights[][2] = { { 0x120089, 0x80000000 }, { 0x120116, 0x40000000 }, { 0x1200A0, 0x20000000 },
                                        { 0x1F01FF, 0x10000000 } };
  static const uint32_t dispositions[] = { 2, 3, 1, 4, 5, 2 };
  uint32_t generic = 0, covered = 0;
  for (int i = 0; i < 7; i++) attributes |= options & flags[i][0] ? flags[i][1] : 0;
  for (int i = 0; i < 4; i++) {
    if ((access & rights[i][0]) != rights[i][0]) continue;
    generic |= rights[i][1];
    covered |= rights[i][0];
  }
  *userAccess = (access & ~covered) | generic;
  *userFlags = attributes;
  *userDisposition = disposition < 6 ? dispositions[disposition] : 0;
}

/* ---- what Windows has the driver do ---- */

API const char *DrvComplaints(void) { return complaints; }

static int succeeded(Status s, uint32_t disposition) {
  int mayExist = disposition == SUPERSEDE || disposition == OPEN_IF || disposition == OVERWRITE_IF;
  return s >= 0 || (s == NAME_COLLISION && mayExist);
}

#ifdef _WIN32
/* Asks for parts of a descriptor, first for their length, and gives them back to the file. */
static void checkParts(Handle *h, uint32_t parts) {
  enum { OWNER = 1, GROUP = 2, LIST = 4 };
  uint32_t needed = 0;
  union { SECURITY_DESCRIPTOR_RELATIVE head; char bytes[2048]; } d;
  Status s = drive->call->getSecurity(h->file->name, &parts, &d, 0, &needed, &h->info);
  if (s != BUFFER_OVERFLOW || !needed || needed > sizeof d) return complain("a descriptor without a length");
  s = drive->call->getSecurity(h->file->name, &parts, &d, needed, &needed, &h->info);
  if (s != SUCCESS || !IsValidSecurityDescriptor(&d)) return complain("an invalid descriptor");
  if (!d.head.Owner != !(parts & OWNER) || !d.head.Group != !(parts & GROUP) || d.head.Sacl ||
      !(d.head.Control & SE_DACL_PRESENT) != !(parts & LIST))
    complain("a descriptor with other parts than were asked for");
  if (drive->call->setSecurity(h->file->name, &parts, &d, needed, &h->info) != SUCCESS) complain("a file refuses its own descriptor");
  if (parts != OWNER || !d.head.Owner) return;
  SID *owner = (SID *)(d.bytes + d.head.Owner);
  ++*GetSidSubAuthority(owner, owner->SubAuthorityCount - 1);
  if (drive->call->setSecurity(h->file->name, &parts, &d, needed, &h->info) == SUCCESS) complain("a file pretends to change its owner");
}
#endif

/* Explorer and CopyFile ask for single parts too: audit rules (8), label, attributes, scope. .NET has descriptors on Windows only. */
static void checkSecurity(Handle *h) {
#ifdef _WIN32
  static const uint32_t parts[] = { 7, 1, 2, 4, 8, 0x10, 0x20, 0x40, 0x17 };
  begin();
  for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) checkParts(h, parts[i]);
  end();
#else
  (void)h;
#endif
}

/* The path without its last name: empty for a name in the root. */
static Char *parentOf(const Char *name) {
  Char *parent = copy(name), *last = parent;
  for (Char *c = parent; *c; c++)
    if (*c == '\\' && c[1]) last = c;
  *last = 0;
  return parent;
}

/* The library repeats a refused open that wants to delete on the parent. If that succeeds so does the open, but the context that
 * the file system has set is not kept. */
static Status retryOnParent(Handle *h, uint32_t attributes, uint32_t disposition, uint32_t options) {
  Char *parent = parentOf(h->file->name);
  Info info = h->info;
  uint32_t access = DELETE_CHILD | (h->access & (ATTRIBUTES_RIGHT | MAXIMUM_RIGHTS) ? LIST_DIRECTORY : 0);
  Status s = drive->call->create(parent, 0, access, attributes, h->share, disposition, (options | BACKUP_INTENT) & ~NON_DIRECTORY_FILE, &info);
  free(parent);
  if (info.context) complain("the parent of a refused file was opened: nothing will free its context");
  return s == SUCCESS ? SUCCESS : ACCESS_DENIED;
}

/* created: whether the file was not there before. */
API Status DrvCreate(const Char *name, uint32_t access, uint32_t attributes, uint32_t share, uint32_t disposition, uint32_t options,
                     Handle **out, int32_t *created) {
  *out = 0;
  Handle *h = calloc(1, sizeof *h);
  h->info = newInfo();
  h->info.isDirectory = (options & DIRECTORY_FILE) != 0;
  h->access = access;
  h->share = share;
  h->deleteOnClose = (options & DELETE_ON_CLOSE) != 0;
  pthread_mutex_lock(&mutex);
  File *f = h->file = fileOf(name);
  Status s = f->deletePending ? DELETE_PENDING
             : f->handles && disposition == CREATE ? NAME_COLLISION
             : conflicts(f, access, share) ? SHARING_VIOLATION : SUCCESS;
  if (s == SUCCESS) count(h, 1);
  pthread_mutex_unlock(&mutex);
  int asked = s == SUCCESS;
  if (asked) {
    begin();
    s = drive->call->create(f->name, 0, access, attributes, share, disposition, options, &h->info);
    if (s == ACCESS_DENIED && deletes(access)) s = retryOnParent(h, attributes, disposition, options);
    end();
  }
  int opened = asked && succeeded(s, disposition);
  if (asked && !opened && h->info.context) complain("a context is left of a create that failed: nothing will free it");
  if (opened && !h->info.context) complain("a file without a context");
  pthread_mutex_lock(&mutex);
  if (opened) {
    f->isDirectory = h->info.isDirectory;
  } else {
    if (asked) count(h, -1);
    release(f);
    free(h);
    h = 0;
  }
  pthread_mutex_unlock(&mutex);
  *out = h;
  *created = opened && s != NAME_COLLISION && disposition != OPEN && disposition != OVERWRITE;
  if (*created) checkSecurity(h);
  return opened ? SUCCESS : s;
}

/* Before a rename Windows opens the target's directory. The library first opens and closes the target itself, with the same
 * rights and the same Info. */
API Status DrvOpenTargetDirectory(const Char *target, Handle **out) {
  uint32_t access = WRITE_DATA | SYNCHRONIZE_RIGHT;
  int32_t created;
  Info info = newInfo();
  begin();
  if (drive->call->create(target, 0, access, 0, 3, OPEN, BACKUP_INTENT, &info) >= 0) {
    drive->call->cleanup(target, &info);
    drive->call->close(target, &info);
  }
  end();
  Char *parent = parentOf(target);
  Status s = DrvCreate(*parent ? parent : (Char[]){ '\\', 0 }, access, 0, 3, OPEN, BACKUP_INTENT | DIRECTORY_FILE, out, &created);
  free(parent);
  return s;
}

#define CALL(h, status)                                                     \
  begin();                                                                  \
  Status s = (status);                                                      \
  end();                                                                    \
  if (s == NAME_COLLISION && !(h)->info.context) complain("context lost");

/* paging: pages of a mapped file, which come through any of the file's handles. */
API Status DrvRead(Handle *h, void *buffer, uint32_t bytes, uint32_t *done, int64_t offset, int32_t paging) {
  *done = 0;
  if (h->file->isDirectory) return INVALID_PARAMETER;
  Info info = h->info;
  info.pagingIo = paging != 0;
  CALL(h, drive->call->read(h->file->name, buffer, bytes, done, offset, &info))
  if (*done > bytes) complain("more was read than asked for");
  return s == SUCCESS && !*done && bytes ? END_OF_FILE : s;
}

/* paging: pages of a mapped file, also after the handle was closed; whole ones, so that they may reach beyond its end. */
API Status DrvWrite(Handle *h, const void *data, uint32_t bytes, uint32_t *done, int64_t offset, int32_t paging) {
  *done = 0;
  if (h->file->isDirectory) return INVALID_PARAMETER;
  Info info = h->info;
  info.writeToEnd = offset == -1;
  info.pagingIo = paging != 0;
  CALL(h, drive->call->write(h->file->name, data, bytes, done, offset, &info))
  if (s == SUCCESS && !paging && *done != bytes) complain("less was written than given, without an error");
  return s;
}

API Status DrvFlush(Handle *h) {
  CALL(h, drive->call->flush(h->file->name, &h->info))
  return s;
}

/* Without USER_MODE_LOCKS the driver keeps locks to itself. The library drops the flags, and the reason of a failure. */
API Status DrvLock(Handle *h, int64_t offset, int64_t length, uint32_t flags) {
  enum { USER_MODE_LOCKS = 1 << 8 };
  if (!(drive->options->options & USER_MODE_LOCKS)) return SUCCESS;
  Event event = { .info = h->info, .request = &(DriverRequest){ .flags = flags } };
  event.info.internal = (uintptr_t)&event;
  CALL(h, drive->call->lock(h->file->name, offset, length, &event.info))
  return s == SUCCESS || s == NOT_IMPLEMENTED ? s : LOCK_NOT_GRANTED;
}

API Status DrvUnlock(Handle *h, int64_t offset, int64_t length) {
  CALL(h, drive->call->unlock(h->file->name, offset, length, &h->info))
  return s == NOT_IMPLEMENTED ? s : SUCCESS;
}

API Status DrvDetails(Handle *h, Details *details) {
  CALL(h, drive->call->details(h->file->name, details, &h->info))
  if (s == SUCCESS && !details->basic.attributes) complain("a file without attributes");
  return s;
}

/* FileBasicInformation: the library sets attributes, then times. Zeros leave as it is. */
API Status DrvSetBasic(Handle *h, const Basic *b) {
  uint64_t times[3] = { b->created, b->accessed, b->written };
  begin();
  Status s = drive->call->setAttributes(h->file->name, b->attributes, &h->info);
  if (s == SUCCESS) s = drive->call->setTimes(h->file->name, times, times + 1, times + 2, &h->info);
  end();
  return s;
}

API Status DrvSetEnd(Handle *h, int64_t bytes) {
  CALL(h, drive->call->setEnd(h->file->name, bytes, &h->info))
  return s;
}

API Status DrvSetAllocation(Handle *h, int64_t bytes) {
  CALL(h, drive->call->setAllocation(h->file->name, bytes, &h->info))
  return s;
}

static __thread struct { Found *to; int32_t room, count; } search;

static int fill(Found *found, Info *info) {
  (void)info;
  if (!found->name[0]) complain("an entry without a name");
  for (Char *c = found->name; *c; c++)
    if (*c < 32 || strchr("<>:\"/\\|?*", *c < 128 ? *c : 'a')) complain("an entry whose name Windows cannot have");
  if (search.count < search.room) search.to[search.count] = *found;
  search.count++;
  return 0;
}

API Status DrvFind(Handle *h, const Char *pattern, Found *to, int32_t room, int32_t *found) {
  search.to = to;
  search.room = room;
  search.count = 0;
  CALL(h, drive->call->findPattern(h->file->name, pattern, fill, &h->info))
  *found = search.count;
  return s;
}

/* FileDispositionInformation. */
API Status DrvSetDelete(Handle *h, int32_t pending) {
  Details details = { 0 };
  begin();
  Status s = drive->call->details(h->file->name, &details, &h->info);
  h->info.deletePending = pending != 0;
  s = s == SUCCESS && pending && details.basic.attributes & READ_ONLY ? CANNOT_DELETE
      : h->info.isDirectory ? drive->call->deleteDirectory(h->file->name, &h->info) : drive->call->deleteFile(h->file->name, &h->info);
  h->info.deletePending = 0;
  end();
  if (s == SUCCESS) h->file->deletePending = pending;
  return s;
}

/* FileRenameInformation: all handles of the file know it by its new name afterwards. */
API Status DrvMove(Handle *h, const Char *to, int32_t replace) {
  CALL(h, drive->call->move(h->file->name, to, replace, &h->info))
  if (s != SUCCESS) return s;
  pthread_mutex_lock(&mutex);
  free(h->file->name);
  h->file->name = copy(to);
  pthread_mutex_unlock(&mutex);
  return s;
}

API Status DrvSpace(uint64_t *available, uint64_t *total, uint64_t *unused) {
  Info info = newInfo();
  return drive->call->space(available, total, unused, &info);
}

API Status DrvVolume(Char *label, uint32_t labelRoom, uint32_t *serial, Char *type, uint32_t typeRoom) {
  Info info = newInfo();
  uint32_t component, flags;
  return drive->call->volume(label, labelRoom, serial, &component, &flags, type, typeRoom, &info);
}

/* The program closes its handle. The last one deletes what is marked for it. */
API void DrvCleanup(Handle *h) {
  pthread_mutex_lock(&mutex);
  h->file->deletePending |= h->deleteOnClose;
  h->info.deletePending = h->file->deletePending && h->file->handles == 1;
  pthread_mutex_unlock(&mutex);
  begin();
  drive->call->cleanup(h->file->name, &h->info);
  end();
  pthread_mutex_lock(&mutex);
  count(h, -1);
  h->cleanedUp = 1;
  pthread_mutex_unlock(&mutex);
}

/* Windows has written its last pages. */
API void DrvClose(Handle *h) {
  if (!h->cleanedUp) DrvCleanup(h);
  begin();
  drive->call->close(h->file->name, &h->info);
  end();
  if (h->info.context) complain("a context is left of a closed file");
  pthread_mutex_lock(&mutex);
  release(h->file);
  pthread_mutex_unlock(&mutex);
  free(h);
}

#include "server.c"
