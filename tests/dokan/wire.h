/* What bridge.c and locks.c say to the driver's stand-in; all run on one machine. */
#pragma once
#include "dokan.h"

enum { ASK_CREATE = 1, ASK_CLOSE, ASK_READ, ASK_WRITE, ASK_FLUSH, ASK_DETAILS, ASK_BASIC, ASK_END, ASK_FIND, ASK_DELETE, ASK_MOVE, ASK_SPACE,
       ASK_LOCK, ASK_UNLOCK };
enum { MAX_BODY = 16 << 20, MAX_NAME = 32768 };

typedef struct { /* followed by the name, in characters, and by a body, in bytes */
  uint32_t call, access, attributes, disposition, options, length, name, bytes, denies;
  uint64_t handle;
  int64_t offset;
} Request;

typedef struct { /* followed by a body */
  Status status;
  uint32_t bytes;
  uint64_t value;
} Reply;
