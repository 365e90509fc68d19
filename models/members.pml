/*
 * Member changes with restarts, log replay, catch-up, state transfer and power failures (docs/internals/membership.md, "Members").
 * docs/internals/models.md says what is abstracted.
 *
 * Agreement is given: there is one history of batches. A power failure cuts it anywhere above its durable prefix, which
 * is what durability.pml guarantees. A batch is a member change, or a write of the client that one change revokes.
 * Only correct replicas have state; the faulty one backs any answer, so one correct answer convinces the administrator.
 *
 * Assertions:
 *   same_state    a replica's state is the one that the history defines for its sequence number
 *   never_undone  what was confirmed, or took effect outside the state, stays in the history
 *   next_works    a replica that has all of a durable history confirms its last change, on which the next one builds,
 *                 and uses its keys; a change that a state names can be fetched from somebody
 */

/* Bounds. */
#ifndef REPLICAS
#define REPLICAS 2
#endif
#ifndef BATCHES
#define BATCHES 3
#endif
#ifndef UPGRADED
#define UPGRADED 0 /* 1: members/ holds a revocation that a power failure undid under an earlier build. */
#endif

/* Variants: the rules as they are, or with a fault put back. */
#ifndef VARIANT
#define VARIANT 0
#endif
#define REPLAY_WITH_FOUNDERS 1     /* Log replay executes with the founding members. */
#define CATCH_UP_WITH_OLD 2        /* Catch-up after a transfer executes with the members of the state before. */
#define CONFIRMED_BEFORE_DURABLE 3 /* A change is confirmed when it has committed. */
#define COMPARED_BY_NUMBER 4       /* A change counts as applied if one with its number is. */
#define CHANGES_NOT_LOGGED 5       /* Only members/ keeps changes over a restart. */
#define Is(variant) (VARIANT == variant)

/* A change names the one before, so it stands for its whole chain. There are two chains of two changes. */
#define FOUNDERS 0
#define REVOKE 1
#define ADD 2
#define REVOKE_ADD 3
#define ADD_REVOKE 4
#define WRITE 5
#define Number(c) ((c + 1) / 2)
#define Previous(c) (c > ADD -> c - 2 : FOUNDERS)
#define Includes(chain, c) (c == FOUNDERS || c == chain || c == Previous(chain))
#define Revoked(c) (c != FOUNDERS && c != ADD)
/* The set of a chain's changes, one bit for each. */
#define Changes(c) (1 | (1 << c) | (1 << Previous(c)))

typedef Contents {
  byte change;    /* The last change that was executed, */
  byte changeSeq; /* and where. */
  byte writes     /* One bit for each number at which a write was accepted. */
}

typedef Replica {
  /* On the disk. */
  byte image;     /* The number of the saved checkpoint. */
  byte synced;    /* The changes that its log holds whatever a power failure takes. */
  byte applied;   /* members/, and the keys in use. */
  /* In memory. */
  byte seq;
  Contents state;
  byte inForce;   /* Members.InForce: what execution goes by. */
  byte known      /* The changes that it has. */
}

Replica R[REPLICAS];
byte history[BATCHES + 1];
Contents spec[BATCHES + 1]; /* The state after each batch, by the specification. */
byte length, durable;
byte confirmed;             /* The latest change that was confirmed to the administrator. */

byte r, other, choice;      /* Of the step under way; zero between steps. */
hidden byte i, batch, everybody, same_state, never_undone, next_works;

#define Knows(j, c) ((R[j].known & Changes(c)) == Changes(c))
#define Ready(j) Knows(j, R[j].state.change) /* StateMachine.IsReady */
#define Legacy(c) (UPGRADED && c == REVOKE)

inline copy(to, from) { to.change = from.change; to.changeSeq = from.changeSeq; to.writes = from.writes }

/* Executes a batch at a number on a state, with the given members. */
inline execute(target, number, members) {
  batch = history[number];
  if
  :: batch == WRITE && !Revoked(members) -> target.writes = target.writes | (1 << number)
  :: batch != WRITE && Previous(batch) == target.change ->
     target.change = batch; target.changeSeq = number; members = batch
  :: else
  fi
}

inline endStep() {
  everybody = 0;
  for (i : 0 .. REPLICAS - 1) { everybody = everybody | R[i].known }
  never_undone = Includes(spec[length].change, confirmed);
  for (i : 0 .. REPLICAS - 1) {
    same_state = R[i].state.change == spec[R[i].seq].change && R[i].state.writes == spec[R[i].seq].writes;
    assert(same_state);
    never_undone = never_undone && (Includes(spec[length].change, R[i].applied) || Legacy(R[i].applied));
    next_works = (everybody & Changes(R[i].state.change)) == Changes(R[i].state.change);
    assert(next_works)
  }
  assert(never_undone);
  r = 0; other = 0; choice = 0
}

inline order() {
  printf("batch %d is %d\n", length + 1, choice);
  length++; history[length] = choice;
  copy(spec[length], spec[length - 1]);
  choice = spec[length].change;
  execute(spec[length], length, choice)
}

/* Members.Follow. */
inline follow(j) { R[j].inForce = (Ready(j) -> R[j].state.change : R[j].inForce) }

/* MemberConfirmation.Apply: a change displaces another one with its number, and those that followed it. */
inline apply(newest) {
  if
  :: (Is(COMPARED_BY_NUMBER) -> Number(newest) > Number(R[r].applied) : !Includes(R[r].applied, newest)) ->
     R[r].applied = newest
  :: else
  fi
}

/* The one path of normal operation, log replay and catch-up. */
inline executeNext() {
  printf("replica %d executes batch %d\n", r, R[r].seq + 1);
  R[r].seq++;
  execute(R[r].state, R[r].seq, R[r].inForce);
  R[r].known = R[r].known | (R[r].state.changeSeq == R[r].seq -> 1 << R[r].state.change : 0)
}

inline fetch() {
  printf("replica %d fetches checkpoint %d\n", r, R[other].image);
  R[r].seq = R[other].image; copy(R[r].state, spec[R[r].seq]);
  if
  :: !Is(CATCH_UP_WITH_OLD) -> follow(r)
  :: else
  fi
}

inline loadImage(j) { R[j].seq = R[j].image; copy(R[j].state, spec[R[j].image]) }

inline restart(j) {
  loadImage(j);
  R[j].known = Changes(R[j].applied) | (Is(CHANGES_NOT_LOGGED) -> 0 : R[j].known);
  R[j].inForce = FOUNDERS;
  if
  :: !Is(REPLAY_WITH_FOUNDERS) -> follow(j)
  :: else
  fi
}

/* The history ends at choice. Replica `other`, if there is one, keeps its power and rolls back what was undone. */
inline failPower() {
  printf("power failure: the history ends at %d\n", choice);
  for (i : choice + 1 .. BATCHES) {
    history[i] = 0; spec[i].change = 0; spec[i].changeSeq = 0; spec[i].writes = 0
  }
  length = choice;
  for (i : 0 .. REPLICAS - 1) {
    if
    :: i != other -> R[i].known = R[i].synced; restart(i)
    :: i == other && R[i].seq > length -> loadImage(i); follow(i)
    :: else
    fi
  }
  skip
}

active proctype Cluster() {
  d_step {
    for (i : 0 .. REPLICAS - 1) { R[i].applied = (UPGRADED -> REVOKE : FOUNDERS); R[i].synced = 1; restart(i) }
    skip
  };
  skip;
end:
  do
  :: atomic {
       /* The administrator signs a change only on top of a confirmed one; any signed one may be ordered at any time. */
       length < BATCHES -> select(choice : REVOKE .. WRITE);
       if
       :: choice == WRITE || Includes(confirmed, Previous(choice)) -> d_step { order(); endStep() }
       :: else -> choice = 0
       fi;
       skip
     }
  :: d_step { durable < length -> durable++; printf("batch %d is durable\n", durable) }
  :: atomic {
       select(choice : durable .. length);
       select(other : 0 .. REPLICAS);
       d_step { failPower(); endStep() };
       skip
     }
  :: atomic {
       select(r : 0 .. REPLICAS - 1);
       if
       :: d_step { R[r].seq < length && Ready(r) -> executeNext(); endStep() }
       :: d_step { printf("replica %d restarts\n", r); restart(r); endStep() }
       /* A stable checkpoint is durable. The new log begins with all changes that the replica has. */
       :: d_step { R[r].image < R[r].seq && R[r].seq <= durable ->
            printf("replica %d saves checkpoint %d\n", r, R[r].seq);
            R[r].image = R[r].seq; R[r].synced = R[r].known;
            endStep() }
       /* MemberConfirmation.FollowState, when the state's last change is known to be durable, */
       :: d_step { Ready(r) && (R[r].state.changeSeq <= durable || Is(CONFIRMED_BEFORE_DURABLE)) ->
            printf("replica %d confirms change %d\n", r, R[r].state.change);
            apply(R[r].state.change);
            confirmed = (Number(R[r].state.change) > Number(confirmed) -> R[r].state.change : confirmed);
            next_works = R[r].seq < length || (confirmed == spec[length].change && Includes(R[r].applied, confirmed));
            assert(next_works);
            endStep() }
       /* and while it is not: the change before it was confirmed. */
       :: d_step { Ready(r) -> choice = Previous(R[r].state.change); apply(choice); endStep() }
       :: select(other : 0 .. REPLICAS - 1);
          if
          :: d_step { R[other].image > R[r].seq -> fetch(); endStep() }
          /* MEMBER-QUERY for a missing change. */
          :: d_step { (R[other].known & ~R[r].known & Changes(R[r].state.change)) != 0 ->
               printf("replica %d asks replica %d for changes\n", r, other);
               R[r].known = R[r].known | (R[other].known & Changes(R[r].state.change));
               follow(r); endStep() }
          :: r = 0; other = 0
          fi
       fi;
       skip
     }
  od
}
