/* The binary interface between Dokan's library and a file system (dokan.h of Dokany 2), with types of fixed size: C's long differs. */
#pragma once
#include <stdint.h>

typedef uint16_t Char;   /* WCHAR */
typedef int32_t Status;  /* NTSTATUS */

enum {
  SUCCESS = 0,
  BUFFER_OVERFLOW = (Status)0x80000005,
  NOT_IMPLEMENTED = (Status)0xC0000002,
  INVALID_PARAMETER = (Status)0xC000000D,
  END_OF_FILE = (Status)0xC0000011,
  ACCESS_DENIED = (Status)0xC0000022,
  NAME_COLLISION = (Status)0xC0000035,
  SHARING_VIOLATION = (Status)0xC0000043,
  LOCK_NOT_GRANTED = (Status)0xC0000055,
  DELETE_PENDING = (Status)0xC0000056,
  CANNOT_DELETE = (Status)0xC0000121,
  IO_DEVICE_ERROR = (Status)0xC0000185,
};

typedef struct { /* DOKAN_FILE_INFO */
  uint64_t context, internal;
  void *options, *processing;
  uint32_t process;
  uint8_t isDirectory, deletePending, pagingIo, synchronousIo, noCache, writeToEnd;
} Info;

enum { FAIL_IMMEDIATELY = 1, EXCLUSIVE_LOCK = 2 }; /* the flags of a lock's request */

typedef struct { /* the start of EVENT_CONTEXT */
  uint32_t length, mount, serial, process;
  uint8_t major, minor;
  uint32_t flags;
} DriverRequest;

typedef struct { /* the start of DOKAN_IO_EVENT, to which Info.internal points */
  void *instance, *open, *result;
  uint32_t resultBytes, isPooled;
  Info info;
  DriverRequest *request;
} Event;

typedef struct { /* DOKAN_OPTIONS, without the security descriptor at its end */
  uint16_t version;
  uint8_t singleThread;
  uint32_t options;
  uint64_t global;
  const Char *mountPoint, *uncName;
  uint32_t timeoutMillis, allocationUnit, sector, descriptorBytes;
} Options;

typedef struct {
  uint32_t attributes;
  uint64_t created, accessed, written;
} __attribute__((packed, aligned(4))) Basic;

typedef struct { /* WIN32_FIND_DATAW */
  Basic basic;
  uint32_t sizeHigh, sizeLow, reserved[2];
  Char name[260], shortName[14];
} Found;

typedef struct { /* BY_HANDLE_FILE_INFORMATION */
  Basic basic;
  uint32_t serial, sizeHigh, sizeLow, links, indexHigh, indexLow;
} Details;

typedef int (*Fill)(Found *, Info *);

typedef struct { /* DOKAN_OPERATIONS */
  Status (*create)(const Char *, void *, uint32_t access, uint32_t attributes, uint32_t share, uint32_t disposition, uint32_t options, Info *);
  void (*cleanup)(const Char *, Info *);
  void (*close)(const Char *, Info *);
  Status (*read)(const Char *, void *, uint32_t, uint32_t *done, int64_t offset, Info *);
  Status (*write)(const Char *, const void *, uint32_t, uint32_t *done, int64_t offset, Info *);
  Status (*flush)(const Char *, Info *);
  Status (*details)(const Char *, Details *, Info *);
  Status (*find)(const Char *, Fill, Info *);
  Status (*findPattern)(const Char *, const Char *pattern, Fill, Info *);
  Status (*setAttributes)(const Char *, uint32_t, Info *);
  Status (*setTimes)(const Char *, const uint64_t *, const uint64_t *, const uint64_t *, Info *);
  Status (*deleteFile)(const Char *, Info *);
  Status (*deleteDirectory)(const Char *, Info *);
  Status (*move)(const Char *, const Char *, int32_t replace, Info *);
  Status (*setEnd)(const Char *, int64_t, Info *);
  Status (*setAllocation)(const Char *, int64_t, Info *);
  Status (*lock)(const Char *, int64_t, int64_t, Info *);
  Status (*unlock)(const Char *, int64_t, int64_t, Info *);
  Status (*space)(uint64_t *available, uint64_t *total, uint64_t *free, Info *);
  Status (*volume)(Char *, uint32_t, uint32_t *serial, uint32_t *component, uint32_t *flags, Char *, uint32_t, Info *);
  Status (*mounted)(const Char *, Info *);
  Status (*unmounted)(Info *);
  Status (*getSecurity)(const Char *, uint32_t *, void *, uint32_t, uint32_t *needed, Info *);
  Status (*setSecurity)(const Char *, uint32_t *, void *, uint32_t, Info *);
  Status (*findStreams)(const Char *, void *, void *, Info *);
} Operations;

_Static_assert(sizeof(Info) == 48 && sizeof(Found) == 592 && sizeof(Details) == 52 && sizeof(Operations) == 25 * 8, "Windows' layout");
