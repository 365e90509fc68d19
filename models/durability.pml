/*
 * Durable requests, receipts and cold restarts (docs/internals/durability.md, "Durability"), for one sequence number and two
 * batches, A and B. docs/internals/models.md says what is abstracted.
 *
 * Three correct replicas have state. The fourth is faulty and has none: every quorum test assumes that it says what
 * helps least, so "2f+1" is "two correct ones" and "f+1" is "one". Every primary may equivocate, in NEW-VIEW too. The
 * power fails at any replicas, in every view.
 *
 * Assertions:
 *   durable       once a client was told that A is durable, no view can begin without A, and B commits nowhere
 *   never_undone  until a correct replica loses its power, no view can begin without a batch that committed
 *   can_continue  three correct replicas that have their disks resume voting, and begin a view by themselves
 */

/* Bounds. */
#ifndef VIEWS
#define VIEWS 3     /* Views are 1 .. VIEWS; of the last one only the possible decisions are checked. */
#endif
#ifndef BLANKS
#define BLANKS 0    /* Correct replicas that may lose their whole log in a power failure. */
#endif
#ifndef LATE
#define LATE 0      /* 1: a replica may follow views as a non-voting one before it restarts cold. */
#endif
#ifndef OLD_VIEWS
#define OLD_VIEWS 0 /* So many views run before protocol version 9, without receipts. */
#endif
#ifndef PROGRESS
#define PROGRESS (OLD_VIEWS == 0) /* 0: leave out can_continue. */
#endif

/* Variants: the rules as they are, or with one of them removed. */
#ifndef VARIANT
#define VARIANT NONE
#endif
#define NO_RECEIPTS 1           /* A lost vote stays lost. */
#define FORGED_RECEIPTS 2       /* A replica believes that it has voted, without its own tag. */
#define PRUNES_Q 3              /* A committed batch removes the others from Q, and their receipts are refused. */
#define WEAKENS_P 4             /* A cold restart removes from P also what has receipts. */
#define ENTRY_NOT_SYNCED 5      /* The primary may lose its vote for a decided batch, which has no tag. */
#define WAITS_FOR_OTHERS 6      /* A cold restart needs 2f others that have lost votes. */
#define RESTART_IN_OLD_VIEW 7   /* A replica that has lost a vote goes on voting in the same view. */
#define BLANKS_COUNT 8          /* Blank replicas restart cold. */
#define LEARNED_ON_FAST_PATH 9  /* A replica replies "on my disk" for a batch that has not prepared in this view. */
#define LEARNS_FROM_ANY_VIEW 10 /* COMMITTED counts whatever its view, and against a retained batch. */
#define LEARNED_NOT_NAMED 11    /* Q names only the batches that the replica has voted for. */
#define NAMED_IN_NEW_VIEW 12    /* Q names a committed batch with the view that is left for, not the last one entered. */
#define NO_MARK 13              /* No mark: 2f+1 reports "on my disk" suffice. */
#define DISK_NAMES_NO_BATCH 14  /* ON-DISK counts whichever batch its sender has. */
#define SAME_RANK 15            /* Entries for committed batches rank like the votes of their view. */
#define CERTIFICATE_STAYS 16    /* A mark does not raise the rank of a certificate of its own view. */
#define MARK_OF_OLD_VIEW 17     /* A mark of an earlier view suffices for the reply "quorum-durable". */
#define REPLIES_OF_ANY_VIEW 18  /* The client adds up "quorum-durable" replies of different views. */
#define STALE_MARK 19           /* The mark stays when its batch goes. */
#define OLD_Q_STAYS 20          /* Nothing is removed from Q, not even entries from before version 9. */
#define Is(variant) (VARIANT == variant)

#define NONE 0
#define A 1
#define B 2

typedef Replica {
  /* On the disk. Views and ranks are 0 where there is no entry. */
  unsigned entered : 3;  /* The last view that it entered. */
  unsigned p : 2;        /* The batch that prepared last, */
  unsigned prepared : 3; /* and in which view. */
  unsigned qA : 4;       /* Q, as far as it is certain to survive: the highest rank of each batch. */
  unsigned qB : 4;
  unsigned batch : 2;    /* What committed: executed, or retained across a power failure. */
  unsigned mark : 3;     /* The view in which 2f+1 said that they have the batch on their disks (record Durable). */
  bit blank;
  bit nonVoting;
  /* On the disk or lost, whichever helps least. */
  unsigned votedA : 3;   /* The last view in which it voted for each batch, if that is above the entry in Q. */
  unsigned votedB : 3;
  bit untagged;          /* ENTRY_NOT_SYNCED: its last vote was a NEW-VIEW. */
  bit saidSafe           /* REPLIES_OF_ANY_VIEW: the client holds its reply "quorum-durable". */
}

Replica R[3];
byte view = 1;
bit acknowledged;        /* A client was told that A is durable. */
bit lostPrepared;        /* A power failure has taken an entry of P. */
bit mayA, mayB, mayOpen; /* What a NEW-VIEW may say: A, B or no batch. */

/* Of the current step; zero between steps. The set of failing replicas has one bit for each. */
byte r, decision, failing;
hidden byte rank, durable, never_undone, can_continue;
hidden Replica spare;

#define Count(f) (f(0) + f(1) + f(2))
#define Max(a, b) (a > b -> a : b)
#define Other(x) (A + B - x)
#define IsOld(v) (v <= OLD_VIEWS)
#define Voting(j) (!R[j].nonVoting)
#define Blank(j) R[j].blank

/* Entries of P and Q are ordered by view. Within a view, one for a committed batch ranks above a vote. */
#define VoteRank(v) (2 * (v))
#define CommitRank(v) (2 * (v) + (!IsOld(v) && !Is(SAME_RANK)))
#define KeepsRank(j) (Is(CERTIFICATE_STAYS) && R[j].prepared == R[j].mark)
#define MarkRank(j) (R[j].mark && R[j].batch && !KeepsRank(j) -> CommitRank(R[j].mark) : 0)
#define PRank(j) Max(MarkRank(j), VoteRank(R[j].prepared))
#define P(j) (MarkRank(j) -> R[j].batch : R[j].p)
#define Q(j, x) (x == A -> R[j].qA : R[j].qB)

/* The most that Q can say: no vote was lost, or the faulty replica has handed back every receipt. */
#define LastVote(j, x) (x == A -> R[j].votedA : R[j].votedB)
#define FullQ(j, x) (Is(FORGED_RECEIPTS) -> VoteRank(view - 1) : Max(Q(j, x), VoteRank(LastVote(j, x))))

/* NewViewDecision: what a primary can justify with the correct replicas' VIEW-CHANGEs and any one of the faulty. */
#define Allows(j, x) (Voting(j) && (PRank(j) < rank || P(j) == x))
#define A1(x) (Allows(0, x) + Allows(1, x) + Allows(2, x))
#define Unbound(j) (Voting(j) && !P(j))
#define Free(j, k) (Unbound(j) && Unbound(k) && !(R[j].qA && R[k].qA) && !(R[j].qB && R[k].qB))

/* The same without the faulty replica, for the entry in P of replica r. A certificate has receipts; a mark has none. */
#define HasReceipts (rank == VoteRank(R[r].prepared) && !IsOld(R[r].prepared) && !Is(NO_RECEIPTS))
#define Backs(j) (Q(j, decision) >= rank || (HasReceipts && !R[j].untagged && VoteRank(LastVote(j, decision)) >= rank))

/* Rejoin: a blank replica takes part only in the first start of a cluster. */
#define Keeps(j) (!((failing >> j) & 1))
#define History(j) (R[j].batch || R[j].p)
#define MayRestart (Count(History) == 0 \
  || ((!R[r].blank || Is(BLANKS_COUNT)) && (Count(Keeps) < 2 || !Is(WAITS_FOR_OTHERS))))

/* The normal case. */
#define Voted(j, x) (LastVote(j, x) == view)
#define Certified(x) (Voted(0, x) + Voted(1, x) + Voted(2, x) >= 2)
#define Prepared(j) (R[j].prepared == view)
#define Tells(j, x) (R[j].batch == x && (R[j].entered >= R[r].entered || Is(LEARNS_FROM_ANY_VIEW)))
#define Learns(x) (Tells(0, x) || Tells(1, x) || Tells(2, x))
#define MayCommit(x) ((Certified(x) || Learns(x)) && (!R[r].batch || (R[r].batch != x && Is(LEARNS_FROM_ANY_VIEW))))
#define Undone(j) (R[j].batch && (mayOpen || (R[j].batch == A -> mayB : mayA)))

/* ON-DISK as replica r counts it, and the replies to a durable request in A. */
#define SameBatch(j) (R[j].batch == R[r].batch || IsOld(view) || Is(DISK_NAMES_NO_BATCH))
#define Reports(j) (R[j].entered == view && R[j].batch && (j == r || Voting(j)) && SameBatch(j))
#define Replies(j) (R[j].entered == view && R[j].batch == A && Voting(j))
#define Marked(j) (R[j].mark == view || (R[j].mark && Is(MARK_OF_OLD_VIEW)))
#define InP(j) ((Prepared(j) && R[j].p == A) || Marked(j))
#define OnDisk(j) (Replies(j) && (InP(j) || IsOld(view) || Is(LEARNED_ON_FAST_PATH)))
#define SaidSafe(j) ((Replies(j) && (Marked(j) || Is(NO_MARK))) || R[j].saidSafe)

/* Replicas are interchangeable: sorting them after each step leaves a sixth of the states. */
#define Votes(j) ((((R[j].entered * 5 + R[j].votedA) * 5 + R[j].votedB) * 10 + R[j].qA) * 10 + R[j].qB)
#define Key(j) ((((Votes(j) * 5 + R[j].prepared) * 3 + R[j].batch) * 5 + R[j].mark) * 2 + R[j].nonVoting)

inline copy(to, from) {
  to.entered = from.entered; to.p = from.p; to.prepared = from.prepared; to.qA = from.qA; to.qB = from.qB;
  to.batch = from.batch; to.mark = from.mark; to.blank = from.blank; to.nonVoting = from.nonVoting;
  to.votedA = from.votedA; to.votedB = from.votedB; to.untagged = from.untagged; to.saidSafe = from.saidSafe
}

inline order(j, k) {
  if
  :: Key(j) > Key(k) -> copy(spare, R[j]); copy(R[j], R[k]); copy(R[k], spare)
  :: else
  fi
}

inline endStep() {
  skip;
  d_step {
#ifndef TRACE
    order(0, 1); order(1, 2); order(0, 1);
#endif
    r = 0; decision = NONE; failing = 0
  }
}

inline addToQ(x, entry) {
  if
  :: x == A -> R[r].qA = Max(R[r].qA, entry); R[r].votedA = (VoteRank(R[r].votedA) > R[r].qA -> R[r].votedA : 0)
  :: else -> R[r].qB = Max(R[r].qB, entry); R[r].votedB = (VoteRank(R[r].votedB) > R[r].qB -> R[r].votedB : 0)
  fi
}

/* Only an entry from before version 9 is ever removed. */
inline prune(x) {
  if
  :: (IsOld(FullQ(r, x) / 2) && !Is(OLD_Q_STAYS)) || Is(PRUNES_Q) ->
     if
     :: x == A -> R[r].qA = 0; R[r].votedA = 0
     :: else -> R[r].qB = 0; R[r].votedB = 0
     fi
  :: else
  fi
}

/* ViewChangeSets.AddCommitted. */
inline nameBatch() {
  if
  :: R[r].batch && (LastVote(r, R[r].batch) || Q(r, R[r].batch) || !Is(LEARNED_NOT_NAMED)) ->
     decision = Other(R[r].batch); prune(decision);
     rank = CommitRank((Is(NAMED_IN_NEW_VIEW) -> view : R[r].entered)); addToQ(R[r].batch, rank)
  :: else
  fi
}

inline dropP() {
  R[r].p = NONE; R[r].prepared = 0
}

inline dropBatch() {
  R[r].batch = NONE; R[r].mark = (Is(STALE_MARK) -> R[r].mark : 0)
}

/* Rejoin and VoteHistory.WeakenForColdRestart. */
inline restartCold() {
  printf("replica %d restarts cold\n", r);
  if
  :: R[r].p && (IsOld(R[r].prepared) || Is(WEAKENS_P)) ->
     decision = Other(R[r].p);
     if
     :: FullQ(r, decision) <= VoteRank(R[r].prepared) -> prune(decision)
     :: else
     fi;
     dropP(); lostPrepared = 1
  :: else
  fi;
  R[r].nonVoting = 0; R[r].blank = 0
}

inline loseDisk() {
  printf("replica %d loses its disk\n", r);
  dropP(); dropBatch();
  R[r].entered = 0; R[r].qA = 0; R[r].qB = 0; R[r].votedA = 0; R[r].votedB = 0; R[r].blank = 1; lostPrepared = 1
}

/* Any replicas lose their power. Then each one that votes sends VIEW-CHANGE; the primary may leave out any of those. */
inline leaveView() {
  for (r : 0 .. 2) {
    if
    :: Voting(r)
    :: d_step { R[r].nonVoting = 1; failing = failing | (1 << r) }
    :: d_step { Count(Blank) < BLANKS -> loseDisk(); R[r].nonVoting = 1; failing = failing | (1 << r) }
    fi
  }
  for (r : 0 .. 2) {
    if
    :: d_step { Voting(r) -> nameBatch() }
    :: d_step { R[r].nonVoting && MayRestart -> restartCold(); nameBatch() }
    :: d_step { R[r].nonVoting && (LATE || !MayRestart) ->
         printf("replica %d stays non-voting\n", r);
         can_continue = !PROGRESS || R[r].blank || MayRestart;
         assert(can_continue);
         nameBatch() }
    fi
  }
}

inline decide() {
  can_continue = !PROGRESS || Count(Voting) < 3 || Count(Unbound) == 3;
  for (r : 0 .. 2) {
    durable = !(acknowledged && MayCommit(B) && !R[r].blank);
    assert(durable);
    rank = FullQ(r, A); mayA = mayA || (Voting(r) && rank && A1(A) >= 2);
    rank = FullQ(r, B); mayB = mayB || (Voting(r) && rank && A1(B) >= 2);
    rank = PRank(r); decision = P(r);
    can_continue = can_continue || (decision && A1(decision) == 3 && Count(Backs) >= 2)
  }
  mayOpen = Free(0, 1) || Free(0, 2) || Free(1, 2);
  printf("view %d may begin with batch 1: %d, with batch 2: %d, with none: %d\n", view, mayA, mayB, mayOpen);
  durable = !(acknowledged && (mayB || mayOpen));
  assert(durable);
  never_undone = lostPrepared || Count(Undone) == 0;
  assert(never_undone);
  assert(can_continue)
}

/* ViewEntry.Enter, HistoryRollback.UndoCommitted and ViewChangeSets.ReconcileWith. */
inline enter() {
  printf("replica %d enters view %d with batch %d\n", r, view, decision);
  if
  :: R[r].batch != decision -> dropBatch()
  :: else
  fi;
  if
  :: R[r].p != decision -> dropP()
  :: else
  fi;
  R[r].entered = view
}

inline vote(x) {
  printf("replica %d votes for batch %d\n", r, x);
  R[r].votedA = (x == A -> view : R[r].votedA); R[r].votedB = (x == B -> view : R[r].votedB);
  R[r].untagged = Is(ENTRY_NOT_SYNCED) && decision != NONE
}

inline enterAndVote() {
  for (r : 0 .. 2) {
    if
    :: skip
    :: if
       /* An open number allows all that a decided one does, but for keeping the batch. */
       :: mayOpen -> decision = NONE
       :: mayA && (!mayOpen || History(r) || Is(ENTRY_NOT_SYNCED)) -> decision = A
       :: mayB && (!mayOpen || History(r)) -> decision = B
       fi;
       d_step { enter() };
       if
       :: skip
       :: d_step { Voting(r) && decision != B -> vote(A) }
       :: d_step { Voting(r) && decision != A -> vote(B) }
       :: d_step { Voting(r) && decision == NONE && Is(RESTART_IN_OLD_VIEW) -> vote(A); vote(B) }
       fi;
       skip
    fi
  }
  mayA = 0; mayB = 0; mayOpen = 0
}

inline logCertificate(x) {
  printf("replica %d prepares batch %d\n", r, x);
  R[r].p = x; R[r].prepared = view
}

inline prepare() {
  for (r : 0 .. 2) {
    if
    :: skip
    :: d_step { Voted(r, A) && Certified(A) -> logCertificate(A) }
    :: d_step { Voted(r, B) && Certified(B) -> logCertificate(B) }
    fi
  }
}

/* By f+1 COMMITTED messages, or by a certificate: then two have prepared, but may lose that with their power. */
inline logCommit(x) {
  printf("replica %d commits batch %d\n", r, x);
  durable = !(acknowledged && x == B && !R[r].blank);
  assert(durable);
  lostPrepared = lostPrepared || (!Learns(x) && Count(Prepared) < 2);
  if
  :: R[r].p != x && IsOld(R[r].prepared) -> dropP()
  :: else
  fi;
  dropBatch(); R[r].batch = x
}

inline commit() {
  for (r : 0 .. 2) {
    if
    :: skip
    :: d_step { MayCommit(A) -> logCommit(A) }
    :: d_step { MayCommit(B) -> logCommit(B) }
    fi
  }
}

inline markAndReply() {
  for (r : 0 .. 2) {
    if
    :: skip
    :: d_step { !Is(NO_MARK) && Reports(r) && !Marked(r) && Count(Reports) >= 2 ->
         printf("replica %d writes the mark\n", r); R[r].mark = view }
    fi
  }
  skip;
  d_step {
    if
    :: !acknowledged && (Count(SaidSafe) >= 2 || Count(OnDisk) == 3) ->
       printf("the client is told that batch 1 is durable\n"); acknowledged = 1
    :: else
    fi;
    for (r : 0 .. 2) {
      R[r].saidSafe = Is(REPLIES_OF_ANY_VIEW) && !acknowledged && SaidSafe(r);
      /* The record of a vote precedes that of its certificate in the log. */
      if
      :: Prepared(r) -> addToQ(R[r].p, VoteRank(view))
      :: else
      fi
    }
    view++
  }
}

/* One view in each round. A replica may stop after any step: there its log ends, or it hears nothing more. */
active proctype Cluster() {
  mayOpen = 1;
  do
  :: view < VIEWS ->
     atomic { enterAndVote(); endStep() };
     atomic { prepare(); endStep() };
     atomic { commit(); endStep() };
     atomic { markAndReply(); endStep() };
     atomic { leaveView(); skip; d_step { decide() }; endStep() }
  :: else -> break
  od
}
