/*
 * Which chain a party follows while keys are retired (docs/internals/membership.md, "Following the chain"). docs/internals/models.md says
 * what is abstracted.
 *
 * The changes form a tree, in which each is authorized by those before it. The administrators sign successors of the
 * last executed change, and some of those are never executed. The attacker has the key of every invitation, and every
 * administrators' key that the party has reason to distrust.
 *
 * Assertion:
 *   only_executed  the party follows no change that was not executed
 */

/* Bounds. */
#ifndef CHANGES
#define CHANGES 6
#endif

/* Variants: the rules as they are, or with a fault put back. */
#ifndef VARIANT
#define VARIANT 0
#endif
#define LONGEST_WINS 1        /* Any longer confirmed chain is followed. */
#define ACCEPTANCE_CONFIRMS 2 /* An acceptance confirms its predecessor. */
#define Is(variant) (VARIANT == variant)

#define PLAIN 0
#define HAND_OVER 1
#define INVITATION 2
#define ACCEPTANCE 3

/* Change 0 is the cluster file. A term is the hand-over that named the administrators who sign the next change. */
byte count = 1;
byte parent[CHANGES + 1], number[CHANGES + 1], kind[CHANGES + 1], term[CHANGES + 1];
bool invited[CHANGES + 1], executed[CHANGES + 1], forged[CHANGES + 1];
byte last, followed;
byte at, next;
bool only_executed = true;

/* The attacker's own, retired by a change that the party follows, or named in vain at a number that it has passed. */
#define Leaked(t) (forged[t] || (t != term[followed] && number[t] <= number[followed]))

inline sign(before, what) {
  d_step {
    parent[count] = before; number[count] = number[before] + 1; kind[count] = what;
    term[count] = (what == HAND_OVER -> count : term[before]);
    invited[count] = (what == INVITATION || (what == PLAIN && invited[before]));
    count++
  }
}

inline choose_change() {
  at = 0;
  do
  :: at + 1 < count -> at++
  :: break
  od
}

active proctype world() {
  executed[0] = true;
end:
  do
  :: atomic { /* The administrators sign. */
       count <= CHANGES -> select(next : PLAIN .. INVITATION); sign(last, next); next = 0
     }
  :: atomic { /* The attacker signs, anywhere in the tree. */
       count <= CHANGES -> choose_change();
       if
       :: invited[at] -> sign(at, ACCEPTANCE)
       :: Leaked(term[at]) -> select(next : PLAIN .. HAND_OVER); forged[count] = true; sign(at, next)
       :: else
       fi;
       at = 0; next = 0
     }
  :: atomic { /* The replicas execute a successor of their last change. */
       choose_change();
       if
       :: at > 0 && parent[at] == last -> executed[at] = true; last = at
       :: else
       fi;
       at = 0
     }
  :: followed = last /* f+1 members vouch. */
  :: atomic { /* The party sees a change that confirms its predecessor. */
       choose_change();
       next = at;
       do
       :: number[next] > number[followed] -> next = parent[next]
       :: else -> break
       od;
       if
       :: number[at] > number[followed] + 1 && (kind[at] != ACCEPTANCE || Is(ACCEPTANCE_CONFIRMS)) &&
          (next == followed || term[parent[at]] == term[followed] || Is(LONGEST_WINS)) -> followed = parent[at]
       :: else
       fi;
       at = 0; next = 0;
       only_executed = executed[followed];
       assert(only_executed)
     }
  od
}
