/*
 * Durable requests, non-voting replicas and cold restarts (docs/protocol.md, "What is on the disks"), for one sequence
 * number and two batches, A and B. docs/models.md says what is abstracted.
 *
 * Three correct replicas have state. The fourth is faulty and has none: every quorum test assumes that it says what
 * helps least, so "2f+1" is "two correct ones" and "f+1" is "one". Every primary may equivocate.
 *
 * Assertions:
 *   durable       once a client was told that A is durable, no view can begin without A, and B commits nowhere
 *   can_continue  the three correct replicas can begin a view by themselves
 */

/* Bounds. */
#ifndef VIEWS
#define VIEWS 3     /* Views are 1 .. VIEWS; of the last one only the possible decisions are checked. */
#endif
#ifndef FAILURES
#define FAILURES ALL
#endif
#define ALL 0       /* The power fails everywhere, at any time. */
#define EACH_VIEW 1 /* The same, but no view ends otherwise. */
#define SUBSETS 2   /* The power fails at any replicas. */
#ifndef BLANKS
#define BLANKS 0    /* Correct replicas that may lose their whole log in a power failure. */
#endif
#ifndef PROGRESS
#define PROGRESS 1  /* 0: leave out can_continue. 2: demand it also where it is known to fail. */
#endif
/* Where some replicas keep their power, three correct ones may not suffice: see docs/models.md. */
#define CHECKS_PROGRESS (PROGRESS == 2 || (PROGRESS == 1 && FAILURES != SUBSETS))
#define TRACKS_DENIAL (CHECKS_PROGRESS && PROGRESS == 1)

/* Variants: the rules as they are, with a fault put back, or simplified. */
#ifndef VARIANT
#define VARIANT NONE
#endif
#define RECOVERY_IN_OLD_VIEW 1 /* A recovering replica resumes voting without a cold restart. */
#define STALE_MARK 2           /* The mark stays when its batch goes. */
#define BLANKS_COUNT 3         /* Blank replicas take part in a cold restart. */
#define VIEW_AT_START 4        /* Q names a retained batch with the stored view, not the last one entered. */
#define MARK_OF_OLD_VIEW 5     /* A mark of an earlier view suffices for the reply "quorum-durable". */
#define REPLIES_OF_ANY_VIEW 6  /* The client adds up "quorum-durable" replies of different views. */
#define LEARNED_NOT_NAMED 7    /* Only the VIEW-CHANGE of a cold restart names committed batches. */
#define LEARNED_AMONG_OTHERS 8 /* Only that of a cold restart removes other batches from Q. */
#define OLDER_P_STAYS 9        /* A mark does not raise the view of the batch's entry in P. */
#define NO_MARK 10             /* No mark: 2f+1 replies "on my disk" suffice. */
#define NO_MARK_VIEW 11        /* The mark has no view. */
#define WHOLE_Q 12             /* Nothing is ever removed from Q. */
#define NO_FAST_PATH 13        /* As WHOLE_Q, and the replies "on my disk" of all replicas do not suffice. */
#define Is(variant) (VARIANT == variant)
#define PRUNES_Q (!Is(WHOLE_Q) && !Is(NO_FAST_PATH))

#define NONE 0
#define A 1
#define B 2

typedef Replica {
  /* On the disk. Views are 0 where there is no entry. */
  unsigned view : 3;
  unsigned entered : 3;  /* The last view that it entered. */
  unsigned p : 2;        /* P: the batch that prepared last, */
  unsigned pView : 3;    /* and in which view. */
  unsigned qA : 3;       /* Q: the last view in which each batch pre-prepared. */
  unsigned qB : 3;
  unsigned batch : 2;    /* What committed: executed, or retained across a power failure. */
  unsigned mark : 3;     /* The view in which 2f+1 said that they have the batch on their disks (record Durable). */
  bit blank;
  /* In memory. */
  bit changing;          /* It has left for its view, and not entered it. */
  bit executed;
  bit nonVoting;
  bit lostVotes;         /* It took part in a cold restart and has seen no quorum commit since. */
  bit staleMark;         /* STALE_MARK: it started with a mark. */
  bit saidSafe           /* REPLIES_OF_ANY_VIEW: the client holds its reply "quorum-durable". */
}

Replica R[3];
bit acknowledged;        /* A client was told that A is durable. */
bit denied;              /* A view went on without a marked batch, so the faulty replica has denied its claim. */

/* Of the step under way; zero between steps. Sets have one bit for each replica. */
byte r, view, certified, decision, failing, entrants, voters, preparers;
bit mayA, mayB, mayOpen;
hidden byte i, durable, can_continue;
hidden Replica spare;

#define Count(f) (f(0) + f(1) + f(2))
#define In(set, j) ((set >> j) & 1)
#define Q(j, x) (x == A -> R[j].qA : R[j].qB)

/* NewViewDecision: what a primary can justify with the correct replicas' VIEW-CHANGEs and any one of the faulty. */
#define Sent(j, v) (R[j].view == v && R[j].changing && !R[j].nonVoting)
#define Joined(j) Sent(j, view)
#define Allows(j, x, v) (Joined(j) && (R[j].pView < v || R[j].p == x))
#define A1(x, v) (Allows(0, x, v) + Allows(1, x, v) + Allows(2, x, v))
#define Backs(j, x) (Joined(j) && Q(j, x) > 0 && A1(x, Q(j, x)) >= 2)
#define MayChoose(x) (Backs(0, x) || Backs(1, x) || Backs(2, x))
#define Unbound(j) (Joined(j) && !R[j].p)
#define Free(j, k) (Unbound(j) && Unbound(k) && !(R[j].qA && R[k].qA) && !(R[j].qB && R[k].qB))
#define MayOpen (Free(0, 1) || Free(0, 2) || Free(1, 2))

/* The same without the faulty replica. */
#define A2(x, v) ((Q(0, x) >= v) + (Q(1, x) >= v) + (Q(2, x) >= v))
#define Binds(j) (R[j].p && A1(R[j].p, R[j].pView) == 3 && A2(R[j].p, R[j].pView) >= 2)
#define Decidable (Count(Unbound) == 3 || Count(Binds) > 0)

/* The condition for a cold restart (Rejoin). */
#define Blank(j) R[j].blank
#define HasLog(j) (!R[j].blank || Is(BLANKS_COUNT))
#define LostVotes(j) (R[j].nonVoting || R[j].lostVotes)
#define OtherLostVotes(j) (j != r && HasLog(j) && LostVotes(j))
#define History(j) (R[j].batch || R[j].p)
#define IsColdRestart (R[r].nonVoting && ((HasLog(r) && Count(OtherLostVotes) > 0) \
  || (Count(History) == History(r) && !(History(r) && Count(Blank) > Blank(r)))))

#define NonVoting(j) R[j].nonVoting
#define Remembers(j) (!LostVotes(j) && !R[j].executed)
#define NotBehind(j) (j != r && !R[j].nonVoting && R[j].view >= R[r].view)
#define Voter(j) In(voters, j)
#define Preparer(j) In(preparers, j)
#define Executed(j, x) (R[j].executed && R[j].batch == x)
#define Committed(x) ((certified == x && Count(Preparer) >= 2) || Executed(0, x) || Executed(1, x) || Executed(2, x))
#define Overruled(j) (R[j].mark && R[j].batch != certified)
#define Dropped(j) (R[j].mark && R[j].batch != decision)

/* ON-DISK as replica r counts it, and the replies to a durable request in A. */
#define Claims(j) (In(entrants, j) && R[j].executed && (j == r || !R[j].nonVoting))
#define Marked(j) (R[j].mark == view || (R[j].mark && Is(MARK_OF_OLD_VIEW)))
#define OnDisk(j) (Executed(j, A) && !R[j].nonVoting && R[j].view == view)
#define Safe(j) ((OnDisk(j) && (Marked(j) || Is(NO_MARK))) || (R[j].staleMark && Preparer(j) && certified == A))
#define SaidSafe(j) (Safe(j) || R[j].saidSafe)

/* Replicas are interchangeable: sorting them after each step leaves a sixth of the states. */
#define Views(j) ((((R[j].view * 8 + R[j].entered) * 8 + R[j].pView) * 8 + R[j].qA) * 8 + R[j].qB)
#define Flags(j) (((R[j].blank * 2 + R[j].changing) * 2 + R[j].executed) * 4 + R[j].nonVoting * 2 + R[j].lostVotes)
#define Key(j) ((((Views(j) * 4 + R[j].p) * 4 + R[j].batch) * 8 + R[j].mark) * 32 + Flags(j))

inline copy(to, from) {
  to.view = from.view; to.entered = from.entered; to.p = from.p; to.pView = from.pView; to.qA = from.qA;
  to.qB = from.qB; to.batch = from.batch; to.mark = from.mark; to.blank = from.blank; to.changing = from.changing;
  to.executed = from.executed; to.nonVoting = from.nonVoting; to.lostVotes = from.lostVotes;
  to.staleMark = from.staleMark;
  to.saidSafe = from.saidSafe
}

inline order(j, k) {
  if
  :: Key(j) > Key(k) -> copy(spare, R[j]); copy(R[j], R[k]); copy(R[k], spare)
  :: else
  fi
}

inline endStep() {
  /* A replica may have to stay non-voting only if it started after the others had committed something without it. */
  can_continue = (!CHECKS_PROGRESS || FAILURES == SUBSETS || Count(Blank) > 0 || Count(NonVoting) == 0
    || Count(Remembers) == 0);
  assert(can_continue);
#ifndef TRACE
  order(0, 1); order(1, 2); order(0, 1);
#endif
  r = 0; view = 0; certified = 0; failing = 0; entrants = 0; voters = 0; preparers = 0; mayA = 0; mayB = 0; mayOpen = 0
}

/* Log replay after a power failure: the batch that committed is only retained. */
inline losePower(j) {
  printf("replica %d loses its power\n", j);
  R[j].changing = 1; R[j].executed = 0; R[j].nonVoting = 1; R[j].lostVotes = 0;
  R[j].entered = (Is(VIEW_AT_START) -> R[j].view : R[j].entered);
  R[j].staleMark = Is(STALE_MARK) && R[j].mark
}

inline loseDisk() {
  printf("replica %d loses its disk\n", r);
  R[r].view = 1; R[r].entered = 1; R[r].p = NONE; R[r].pView = 0; R[r].qA = 0; R[r].qB = 0; R[r].batch = NONE;
  R[r].mark = 0; R[r].blank = 1
}

/* ViewChangeSets.AddCommitted: the batch is all that Q names, and a mark puts it into P. */
inline nameBatch() {
  if
  :: PRUNES_Q && (R[r].nonVoting || !Is(LEARNED_AMONG_OTHERS)) ->
     R[r].qA = 0; R[r].qB = 0;
     R[r].pView = (R[r].p == R[r].batch -> R[r].pView : 0); R[r].p = (R[r].pView -> R[r].p : NONE)
  :: else
  fi;
  R[r].qA = (R[r].batch == A -> R[r].entered : R[r].qA);
  R[r].qB = (R[r].batch == B -> R[r].entered : R[r].qB);
  if
  :: R[r].mark && (!R[r].p || (R[r].pView < R[r].mark && !Is(OLDER_P_STAYS))) ->
     R[r].p = R[r].batch;
     R[r].pView = (Is(NO_MARK_VIEW) -> R[r].entered : R[r].mark)
  :: else
  fi
}

inline leaveView() {
  printf("replica %d leaves for view %d\n", r, R[r].view + 1);
  if
  :: R[r].executed && !Is(LEARNED_NOT_NAMED) -> nameBatch()
  :: else
  fi;
  R[r].view++; R[r].changing = 1
}

/* A cold restart: Rejoin and VoteHistory.WeakenForColdRestart. */
inline restartCold() {
  printf("replica %d restarts cold, for view %d\n", r, R[r].view + 1);
  if
  :: R[r].p ->
     R[r].qA = (PRUNES_Q && R[r].p == B && R[r].qA <= R[r].pView -> 0 : R[r].qA);
     R[r].qB = (PRUNES_Q && R[r].p == A && R[r].qB <= R[r].pView -> 0 : R[r].qB);
     R[r].p = NONE; R[r].pView = 0
  :: else
  fi;
  if
  :: R[r].batch -> nameBatch()
  :: else
  fi;
  R[r].nonVoting = 0; R[r].blank = 0; R[r].lostVotes = 1; R[r].view++
}

inline dropBatch() {
  R[r].batch = NONE; R[r].executed = 0; R[r].mark = (Is(STALE_MARK) -> R[r].mark : 0)
}

/* ViewEntry.Enter and HistoryRollback.UndoCommitted. */
inline enter() {
  printf("replica %d enters view %d with batch %d\n", r, view, decision);
  denied = denied || (TRACKS_DENIAL && Count(Dropped) > 0);
  R[r].view = view; R[r].entered = view; entrants = entrants | (1 << r);
  if
  :: decision == R[r].batch
  :: decision == NONE && R[r].executed && !Q(r, R[r].batch) -> R[r].mark = 0
  :: else -> dropBatch()
  fi
}

inline vote(x) {
  printf("replica %d pre-prepares batch %d\n", r, x);
  R[r].qA = (x == A -> view : R[r].qA); R[r].qB = (x == B -> view : R[r].qB);
  voters = voters | ((x == certified) << r)
}

/* By a certificate, or by f+1 COMMITTED messages. */
inline commit(x) {
  printf("replica %d commits batch %d\n", r, x);
  durable = !(acknowledged && x == B);
  assert(durable);
  if
  :: R[r].batch != x -> dropBatch()
  :: else
  fi;
  R[r].batch = x; R[r].executed = 1; R[r].lostVotes = R[r].lostVotes && !Preparer(r)
}

/*
 * All that happens in one view. Each replica stops after any step. For one whose power fails, that step is where its
 * log ends on the disk: it may have sent all later votes.
 */
inline runView() {
  if
  :: FAILURES != EACH_VIEW -> failing = 0
  :: FAILURES != SUBSETS -> failing = 7
  :: FAILURES == SUBSETS -> select(failing : 1 .. 7)
  fi;
  /* At most one batch gets a prepared certificate in a view. */
  if
  :: mayA || mayOpen -> certified = A
  :: mayB || mayOpen -> certified = B
  fi;
  denied = denied || (TRACKS_DENIAL && Count(Overruled) > 0);
  for (r : 0 .. 2) {
    if
    :: voters = voters | ((Joined(r) && In(failing, r)) << r)
    :: Joined(r) || (R[r].nonVoting && R[r].view < view) ->
       /* An open number allows all that a decided one does, but for keeping the batch. */
       if
       :: mayOpen -> decision = NONE
       :: mayA && (!mayOpen || R[r].batch == A) -> decision = A
       :: mayB && (!mayOpen || R[r].batch == B) -> decision = B
       fi;
       d_step { enter() };
       if
       :: d_step { !R[r].nonVoting && decision != B -> vote(A); decision = NONE }
       :: d_step { !R[r].nonVoting && decision != A -> vote(B); decision = NONE }
       :: d_step { voters = voters | ((!R[r].nonVoting && In(failing, r)) << r); decision = NONE }
       fi;
       skip
    fi
  }
  preparers = (Count(Voter) >= 2 -> voters & failing : 0);
  for (r : 0 .. 2) {
    if
    :: skip
    :: d_step { Count(Voter) >= 2 && Voter(r) && !In(failing, r) ->
         printf("replica %d prepares batch %d\n", r, certified);
         R[r].p = certified; R[r].pView = view; preparers = preparers | (1 << r) }
    fi
  }
  for (r : 0 .. 2) {
    if
    :: skip
    :: d_step { !R[r].executed && Committed(A) -> commit(A) }
    :: d_step { !R[r].executed && Committed(B) -> commit(B) }
    fi
  }
  for (r : 0 .. 2) {
    if
    :: skip
    :: d_step { !Is(NO_MARK) && Claims(r) && !Marked(r) && Count(Claims) >= 2 ->
         printf("replica %d writes the mark\n", r); R[r].mark = view }
    fi
  }
  skip;
  d_step {
    if
    :: !acknowledged && (Count(SaidSafe) >= 2 || (Count(OnDisk) == 3 && !Is(NO_FAST_PATH))) ->
       printf("the client is told that batch 1 is durable\n"); acknowledged = 1
    :: else
    fi;
    for (i : 0 .. 2) {
      R[i].saidSafe = Is(REPLIES_OF_ANY_VIEW) && !acknowledged && SaidSafe(i);
      R[i].changing = R[i].changing && !Joined(i);
      if
      :: In(failing, i) -> losePower(i)
      :: else
      fi
    }
    if
    :: !CHECKS_PROGRESS && !acknowledged && view == VIEWS - 1 ->
       /* No assertion can fail any more: all such states become one, in which nothing happens. */
       for (r : 0 .. 2) { loseDisk(); losePower(r); R[r].view = VIEWS; R[r].saidSafe = 0 }
    :: else
    fi;
    endStep()
  }
}

inline decide() {
  view = R[r].view; mayA = MayChoose(A); mayB = MayChoose(B); mayOpen = MayOpen;
  printf("view %d may begin with batch 1: %d, with batch 2: %d, with none: %d\n", view, mayA, mayB, mayOpen);
  durable = !(acknowledged && (mayB || mayOpen));
  assert(durable);
  can_continue = !CHECKS_PROGRESS || denied || Count(Joined) < 3 || Decidable;
  assert(can_continue)
}

active proctype Cluster() {
  d_step { for (i : 0 .. 2) { R[i].view = 1; R[i].entered = 1; R[i].changing = 1 }; skip };
  skip;
end:
  do
  :: atomic {
       select(r : 0 .. 2);
       if
       /* Two correct replicas have left for the same view. */
       :: r < 2 && Sent(r, R[r].view) && (Sent(2, R[r].view) || (r == 0 && Sent(1, R[r].view))) ->
          d_step { decide() };
          if
          :: view < VIEWS && (mayA || mayB || mayOpen) -> runView()
          :: else -> d_step { endStep() }
          fi
       /* A timeout. A replica that is between views goes on only if another one has come as far. */
       :: !R[r].nonVoting && R[r].view < VIEWS && (!R[r].changing || Count(NotBehind) > 0) ->
          d_step { leaveView(); endStep() }
       :: IsColdRestart && R[r].view < VIEWS -> d_step { restartCold(); endStep() }
       :: IsColdRestart && Is(RECOVERY_IN_OLD_VIEW) ->
          d_step { printf("replica %d recovers\n", r); R[r].nonVoting = 0; R[r].changing = 0; endStep() }
       :: r == 0 -> d_step { losePower(0); losePower(1); losePower(2); endStep() }
       :: FAILURES == SUBSETS -> d_step { losePower(r); endStep() }
       :: Count(NonVoting) == 3 && Count(Blank) < BLANKS -> d_step { loseDisk(); endStep() }
       :: else -> r = 0
       fi;
       skip
     }
  od
}
