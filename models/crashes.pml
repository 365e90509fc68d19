/*
 * A crash-only cluster (docs/protocol.md, "Crash-only clusters").
 *
 * Three replicas agree on one sequence number. The primary of view v is replica v % 3. Votes are logged but not synced;
 * the view is stored before a VIEW-CHANGE is sent. Messages stay in flight forever, also over a power failure, and may
 * never be read. Power fails at any replica at any time.
 */

#ifndef VIEWS
#define VIEWS 3
#endif
/* Power failures in all. */
#ifndef FAILURES
#define FAILURES 3
#endif
/* 1: a replica that has lost votes never restarts cold. */
#ifndef PATIENT
#define PATIENT 0
#endif
/* 1: one replica may lose its disk. */
#ifndef BLANKS
#define BLANKS 0
#endif

/* Faults that VARIANT puts back. */
#define VOTES_AT_ONCE     1 /* A replica that has lost votes goes on voting in its view. */
#define VIEW_NOT_STORED   2 /* It forgets the view that it had left for, as in diskless recovery. */
#define BLANKS_COUNT      3 /* A blank replica restarts cold. */
#define DISKS_OF_ANY_VIEW 4 /* The client counts "on my disk" across views. */
#define NEVER_UNDONE      5 /* No fault: asks whether every batch that committed survives a cold restart. */
#define SYNC_EACH_VOTE    6 /* The same question, if every vote is synced before it is sent. */
#ifndef VARIANT
#define VARIANT 0
#endif
#define Is(variant) (VARIANT == variant)

#define N 3
#define Primary(v)   ((v) % N)
#define Bit(r)       (1 << (r))
#define IsQuorum(s)  (((s) & ((s) - 1)) != 0)
/* An accepted batch, 1 or 2, with its view; ordered by view. Zero is none. */
#define Entry(v, b)  (3 * (v) + (b))
#define BatchOf(e)   ((e) % 3)
#define NOT_SENT     255
#define KEEPS_ALL    (PATIENT || Is(NEVER_UNDONE) || Is(SYNC_EACH_VOTE))

byte view[N], stored[N], accepted[N], onDisk[N];
bool isActive[N] = true, isVoting[N] = true, isBlank[N];

/* By view: the primary's batch, the batch that its NEW-VIEW is bound to, the voters, and the VIEW-CHANGEs. */
byte proposed[VIEWS], bound[VIEWS], voters[VIEWS], reported[VIEWS * N] = NOT_SENT;
bool isDecided[VIEWS];

/* Who has said "on my disk", by view and batch. */
byte disks[VIEWS * 3];

/* The batch that must survive, and from which view on. */
byte kept, keptSince;
byte failures, blanks;

inline keep(v, b) {
  if
  :: kept == 0 || v < keptSince -> kept = b; keptSince = v
  :: else
  fi
}

inline vote(r) {
  accepted[r] = Entry(view[r], proposed[view[r]]);
  voters[view[r]] = voters[view[r]] | Bit(r);
  if
  :: Is(SYNC_EACH_VOTE) -> onDisk[r] = accepted[r]
  :: else
  fi;
  if
  :: KEEPS_ALL && IsQuorum(voters[view[r]]) -> keep(view[r], proposed[view[r]])
  :: else
  fi
}

inline leave(r) {
  view[r]++; isActive[r] = false;
  if
  :: isVoting[r] -> stored[r] = (Is(VIEW_NOT_STORED) -> 0 : view[r]); reported[view[r] * N + r] = accepted[r]
  :: else
  fi
}

#define Reported(r, other) reported[view[r] * N + (other) % N]

inline decide(r, other) {
  bound[view[r]] = BatchOf((Reported(r, other) > accepted[r] -> Reported(r, other) : accepted[r]));
  isDecided[view[r]] = true; isActive[r] = true;
  durable = kept == 0 || view[r] <= keptSince || bound[view[r]] == kept;
  assert(durable)
}

inline propose(r, b) {
  one_batch = proposed[view[r]] == 0 || proposed[view[r]] == b;
  assert(one_batch);
  proposed[view[r]] = b;
  vote(r)
}

#define HasVoted(r)   (accepted[r] != 0 && accepted[r] / 3 == view[r])
#define MayPropose(r) (isVoting[r] && isActive[r] && Primary(view[r]) == r && !HasVoted(r))
#define MayDecide(r)  (isVoting[r] && !isActive[r] && Primary(view[r]) == r)
#define Disks(r)      disks[(Is(DISKS_OF_ANY_VIEW) -> 0 : view[r]) * 3 + BatchOf(accepted[r])]

bool durable = true, one_batch = true;

active [N] proctype replica() {
end:
  do
  :: d_step { MayPropose(_pid) && bound[view[_pid]] != 2 -> propose(_pid, 1) }
  :: d_step { MayPropose(_pid) && bound[view[_pid]] != 1 -> propose(_pid, 2) }
  :: d_step { isVoting[_pid] && isActive[_pid] && Primary(view[_pid]) != _pid && proposed[view[_pid]] != 0 &&
       !HasVoted(_pid) -> vote(_pid) }
  :: d_step { onDisk[_pid] != accepted[_pid] -> onDisk[_pid] = accepted[_pid] }
  :: d_step { /* "On my disk". That it has committed follows from the quorum of such replies. */
       isVoting[_pid] && isActive[_pid] && HasVoted(_pid) && onDisk[_pid] == accepted[_pid] ->
       Disks(_pid) = Disks(_pid) | Bit(_pid);
       if
       :: IsQuorum(Disks(_pid)) -> keep(view[_pid], BatchOf(accepted[_pid]))
       :: else
       fi
     }
  :: d_step { view[_pid] < VIEWS - 1 -> leave(_pid) }
  :: d_step { MayDecide(_pid) && Reported(_pid, _pid + 1) != NOT_SENT -> decide(_pid, _pid + 1) }
  :: d_step { MayDecide(_pid) && Reported(_pid, _pid + 2) != NOT_SENT -> decide(_pid, _pid + 2) }
  :: d_step { !isActive[_pid] && isDecided[view[_pid]] && Primary(view[_pid]) != _pid -> isActive[_pid] = true }
  :: d_step { /* The power fails. The log on disk has the view of its last vote. */
       failures < FAILURES -> failures++;
       accepted[_pid] = onDisk[_pid];
       view[_pid] = (stored[_pid] > onDisk[_pid] / 3 -> stored[_pid] : onDisk[_pid] / 3);
       isActive[_pid] = view[_pid] == onDisk[_pid] / 3;
       isVoting[_pid] = Is(VOTES_AT_ONCE)
     }
  :: d_step { blanks < BLANKS -> blanks++;
       accepted[_pid] = 0; onDisk[_pid] = 0; view[_pid] = 0; stored[_pid] = 0;
       isBlank[_pid] = true; isVoting[_pid] = false
     }
  :: d_step { /* A cold restart, at any time: the timeout that precedes it is not relied on. */
       !PATIENT && !isVoting[_pid] && (!isBlank[_pid] || Is(BLANKS_COUNT)) && view[_pid] < VIEWS - 1 ->
       isVoting[_pid] = true; leave(_pid)
     }
  :: d_step { /* The state after a decision, which covers a batch that became durable only later. */
       kept != 0 && view[_pid] > keptSince && isDecided[view[_pid]] && bound[view[_pid]] != kept ->
       durable = false; assert(durable)
     }
  od
}
