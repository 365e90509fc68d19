/*
 * Waivers of a lease (docs/internals/leases.md, "Leases").
 *
 * One client caches one part under the lease of one correct replica, while others change that part. The client may
 * waive it at any time. LEASE and GRANT messages are lost, delayed, reordered and duplicated. An invalidation is one
 * step, because no reply shows its change before it is acknowledged. Time is discrete; the client sends at most one
 * LEASE per tick, and notices an expiry only when it looks.
 */

#ifndef TICKS
#define TICKS 6
#endif

/* Faults that VARIANT puts back. */
#define ENDS_WHEN_UNLISTED 1 /* The waiver ends as soon as LEASE messages no longer name the part. */
#define END_KEEPS_CACHE    2 /* Results from before its end are served afterwards. */
#define END_KEEPS_PROMISE  3 /* It ends without a check for a promise that has expired. */
#define OLD_LEASE_COUNTS   4 /* The replica takes the waivers of a LEASE that was overtaken. */
#ifndef VARIANT
#define VARIANT 0
#endif
#define Is(variant) (VARIANT == variant)

#define CLIENT_TERM  2
#define REPLICA_TERM 3
#define Bit(time)    (1 << (time))

byte now = 1;

/* The messages that were ever sent, by request time. A GRANT names the incarnation, which is never 0. */
short sent, waives;
byte granted[TICKS + 1];

/* The client. */
byte promisedUntil, incarnation, lastGranted, listedUntil;
bool isPromised, isWaived, isCached, isStale;

/* The replica. */
byte leaseUntil, lastAsked, leases;
bool honorsWaiver, mustInvalidate;

inline drop_ended() {
  if
  :: now >= promisedUntil -> isPromised = false; isCached = false
  :: else
  fi
}

active proctype world() {
  byte t;
  bool current;
end:
  do
  :: d_step { now < TICKS -> now++ }
  :: d_step { !(sent & Bit(now)) -> sent = sent | Bit(now); waives = waives | (now < listedUntil -> Bit(now) : 0) }
  :: d_step { !(sent & Bit(now)) -> isWaived = true; listedUntil = now + 1 }
  :: d_step { isWaived && now >= listedUntil + (Is(ENDS_WHEN_UNLISTED) -> 0 : CLIENT_TERM) ->
       isWaived = false;
       isCached = isCached && Is(END_KEEPS_CACHE);
       if
       :: !Is(END_KEEPS_PROMISE) -> drop_ended()
       :: else
       fi
     }
  :: atomic { /* A LEASE arrives. */
       select (t : 1 .. TICKS);
       if
       :: (sent & Bit(t)) && (now >= leaseUntil || t > lastAsked) && (now < leaseUntil || leases < 2) ->
          if
          :: now >= leaseUntil -> leases++; mustInvalidate = false
          :: else
          fi;
          leaseUntil = now + REPLICA_TERM; lastAsked = t; granted[t] = leases;
          honorsWaiver = (waives & Bit(t)) != 0
       :: (sent & Bit(t)) && Is(OLD_LEASE_COUNTS) -> honorsWaiver = (waives & Bit(t)) != 0
       :: skip
       fi;
       t = 0
     }
  :: atomic { /* A GRANT arrives. */
       select (t : 1 .. TICKS);
       if
       :: granted[t] != 0 && t >= lastGranted ->
          isCached = isCached && granted[t] == incarnation;
          incarnation = granted[t]; lastGranted = t; promisedUntil = t + CLIENT_TERM; isPromised = true;
          drop_ended()
       :: else
       fi;
       t = 0
     }
  :: d_step { /* The client reads the part. */
       mustInvalidate = now < leaseUntil; isCached = isPromised; isStale = false
     }
  :: d_step { /* Another client changes it. */
       isStale = true;
       if
       :: now < leaseUntil && mustInvalidate && !honorsWaiver -> mustInvalidate = false; isCached = false
       :: else
       fi
     }
  :: d_step { /* A program asks the cache. */
       drop_ended();
       current = !(isCached && !isWaived && isStale);
       assert(current);
       current = false
     }
  od
}
