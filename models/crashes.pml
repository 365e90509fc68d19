/*
 * A crash-only cluster (docs/internals/agreement.md, "Crash-only clusters").
 *
 * Three replicas agree on one sequence number. The primary of view v is replica v % 3. Votes are logged but not synced;
 * the view is stored before a VIEW-CHANGE is sent. Messages stay in flight forever, also over a power failure, and may
 * never be read. Power fails at any replica, at any time and any number of times.
 */

#ifndef VIEWS
#define VIEWS 3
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
#define BLANK_IN_OLD_VIEW 4 /* It rejoins in the view of the others. */
#define DISKS_OF_ANY_VIEW 5 /* The client counts "on my disk" across views. */
#define ONE_DISK          6 /* It takes one disk for enough. */
#define NEVER_UNDONE      7 /* No fault: asks whether every batch that committed survives a cold restart. */
#define SYNC_EACH_VOTE    8 /* The same question, if every vote is synced before it is sent. */
#define FOUNDS_AT_ONCE    9 /* A blank replica votes in view 0 if the others have no history. */
#define FOUNDS_ALONE     10 /* It moves to a later view, but does not wait until the others have followed. */
#ifndef VARIANT
#define VARIANT 0
#endif
#define Is(variant) (VARIANT == variant)

#define N 3
#define Primary(v)   ((v) % N)
#define Bit(r)       (1 << (r))
#define IsQuorum(s)  (((s) & ((s) - 1)) != 0)
#define Max(a, b)    ((a) > (b) -> (a) : (b))
/* An accepted batch, 1 or 2, with its view; ordered by view. Zero is none. */
#define Entry(v, b)  (3 * (v) + (b))
#define BatchOf(e)   ((e) % 3)
#define NOT_SENT     255
#define KEEPS_ALL    (PATIENT || Is(NEVER_UNDONE) || Is(SYNC_EACH_VOTE))

byte view[N], stored[N], accepted[N], onDisk[N];
bool isVoting[N] = true, isBlank[N];

/* It is the primary of its view, and has decided it. */
bool leads[N] = { true, false, false };

/* Known to no replica: who has ever voted for the number, and whether any batch was proposed. */
bool hasEverVoted[N], isUsed;

/* By view: the primary's batch, the batch that its NEW-VIEW is bound to, and the backups' VIEW-CHANGEs. */
byte proposed[VIEWS], bound[VIEWS], reported[VIEWS * N] = NOT_SENT;
bool isDecided[VIEWS];

/* Who has said "on my disk", by view and batch. */
byte disks[VIEWS * 3];

/* Who has said so on its present disk. That is the least that counts as history. */
bool hasHistory[N];

/* Where a blank replica waits for the others in a first start; zero before. */
byte firstView;

/* The batch that must survive, and from which view on. */
byte kept, keptSince;
byte blanks;

bool durable = true, one_batch = true;

#define HasVoted(r)        (accepted[r] != 0 && accepted[r] / 3 == view[r])
#define MayPropose(r)      (leads[r] && !HasVoted(r))
#define MayDecide(r)       (isVoting[r] && !leads[r] && Primary(view[r]) == r)
#define Reported(r, other) reported[view[r] * N + (other) % N]
#define Disks(r)           disks[(Is(DISKS_OF_ANY_VIEW) -> 0 : view[r]) * 3 + BatchOf(accepted[r])]
#define OthersView(r)      Max(view[((r) + 1) % N], view[((r) + 2) % N])
#define OthersRemember(r)  (isVoting[((r) + 1) % N] && isVoting[((r) + 2) % N])
#define Others(r, holds)   (holds(((r) + 1) % N) && holds(((r) + 2) % N))
#define IsUnused(r)        (!hasHistory[r])
#define HasFollowed(r)     (view[r] >= firstView || Is(FOUNDS_ALONE))

/* A blank replica relies on having been at most one view ahead of the others. */
#define MayLeave(r)        (view[r] < VIEWS - 1 && (!BLANKS || view[r] <= OthersView(r)))

inline keep(v, b) {
  if
  :: kept == 0 || v < keptSince -> kept = b; keptSince = v
  :: else
  fi
}

/* With the primary's, a backup's vote makes a quorum. */
inline vote(r) {
  accepted[r] = Entry(view[r], proposed[view[r]]);
  hasEverVoted[r] = true;
  if
  :: Is(SYNC_EACH_VOTE) -> onDisk[r] = accepted[r]
  :: else
  fi;
  if
  :: KEEPS_ALL && Primary(view[r]) != r -> keep(view[r], proposed[view[r]])
  :: else
  fi
}

inline leave(r) {
  view[r]++; leads[r] = false;
  stored[r] = (Is(VIEW_NOT_STORED) -> 0 : view[r]);
  if
  :: Primary(view[r]) != r && Reported(r, r) == NOT_SENT -> Reported(r, r) = accepted[r]
  :: else
  fi
}

inline decide(r, other) {
  bound[view[r]] = BatchOf(Max(Reported(r, other), accepted[r]));
  isDecided[view[r]] = true; leads[r] = true
}

inline propose(r, b) {
  one_batch = proposed[view[r]] == 0 || proposed[view[r]] == b;
  assert(one_batch);
  proposed[view[r]] = b; isUsed = true;
  vote(r)
}

active [N] proctype replica() {
end:
  do
  :: d_step { MayPropose(_pid) && bound[view[_pid]] != 2 -> propose(_pid, 1) }
  :: d_step { /* The batches are symmetric, so the first one is 1. */
       MayPropose(_pid) && bound[view[_pid]] != 1 && isUsed -> propose(_pid, 2)
     }
  :: d_step { isVoting[_pid] && Primary(view[_pid]) != _pid && proposed[view[_pid]] != 0 && !HasVoted(_pid) ->
       vote(_pid)
     }
  :: d_step { /* A sync, and "on my disk" if the vote is of this view. */
       onDisk[_pid] != accepted[_pid] -> onDisk[_pid] = accepted[_pid];
       if
       :: !KEEPS_ALL && HasVoted(_pid) ->
          Disks(_pid) = Disks(_pid) | Bit(_pid); hasHistory[_pid] = BLANKS;
          if
          :: IsQuorum(Disks(_pid)) || Is(ONE_DISK) -> keep(view[_pid], BatchOf(accepted[_pid]))
          :: else
          fi
       :: else
       fi
     }
  :: d_step { isVoting[_pid] && MayLeave(_pid) -> leave(_pid) }
  :: d_step { MayDecide(_pid) && Reported(_pid, _pid + 1) != NOT_SENT -> decide(_pid, _pid + 1) }
  :: d_step { MayDecide(_pid) && Reported(_pid, _pid + 2) != NOT_SENT -> decide(_pid, _pid + 2) }
  :: d_step { /* The power fails. The log on disk has the view of its last vote. */
       isVoting[_pid] ->
       accepted[_pid] = onDisk[_pid];
       view[_pid] = Max(stored[_pid], onDisk[_pid] / 3);
       isVoting[_pid] = Is(VOTES_AT_ONCE);
       leads[_pid] = leads[_pid] && Is(VOTES_AT_ONCE)
     }
  :: d_step { blanks < BLANKS -> blanks++;
       accepted[_pid] = 0; onDisk[_pid] = 0; view[_pid] = 0; stored[_pid] = 0; hasHistory[_pid] = false;
       isBlank[_pid] = true; isVoting[_pid] = false; leads[_pid] = false
     }
  :: d_step { /* A rejoin, for a number above the bound. A blank replica moves beyond the others' view. */
       !isVoting[_pid] && !hasEverVoted[_pid] && OthersRemember(_pid) &&
       (!isBlank[_pid] || OthersView(_pid) < VIEWS - 1) ->
       if
       :: isBlank[_pid] && !Is(BLANK_IN_OLD_VIEW) -> view[_pid] = OthersView(_pid); leave(_pid)
       :: else
       fi;
       isVoting[_pid] = true; isBlank[_pid] = false
     }
  :: d_step { /* What looks like a first start: it moves beyond the others' view. */
       isBlank[_pid] && firstView == 0 && Others(_pid, IsUnused) && OthersView(_pid) < VIEWS - 1 ->
       firstView = OthersView(_pid) + 1
     }
  :: d_step { isBlank[_pid] && firstView != 0 && Others(_pid, IsUnused) && Others(_pid, HasFollowed) ->
       view[_pid] = firstView - 1; leave(_pid);
       isVoting[_pid] = true; isBlank[_pid] = false; firstView = 0
     }
  :: d_step { Is(FOUNDS_AT_ONCE) && isBlank[_pid] && Others(_pid, IsUnused) && OthersView(_pid) == 0 ->
       isVoting[_pid] = true; isBlank[_pid] = false; leads[_pid] = Primary(0) == _pid
     }
  :: d_step { /* A cold restart, at any time: the timeout that precedes it is not relied on. */
       !PATIENT && !isVoting[_pid] && (!isBlank[_pid] || Is(BLANKS_COUNT)) && MayLeave(_pid) ->
       isVoting[_pid] = true; leave(_pid)
     }
  :: d_step { /* Checked in every state, since a batch may become durable after a later view was decided. */
       kept != 0 && view[_pid] > keptSince && isDecided[view[_pid]] && bound[view[_pid]] != kept ->
       durable = false; assert(durable)
     }
  od
}
