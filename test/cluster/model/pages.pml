/* The long queue of one session moves from node A to node B, one message in each page (ADR 0009). B has stored the first
   part, and serves the client. A has become a donor. New messages are published on B.
   B changes its memory, and commits it at any time. A crash brings back the last commit. */
#include "bounds.h"

/* The rules. */
#define OWED 1      /* B takes the remainder by its sequences, although its inherited window knows those messages. */
#define THROUGH 2   /* B commits the sequence of a page with the page, and skips what a new attempt repeats. */
#define KEEP 3      /* A keeps its copy until B has committed the last page. */
#define STAGE 4     /* New messages wait on B's disk while the remainder is open. */
#define DEADLINE 5  /* They flow when no page has come for a bounded time. */
#define TALLY 6     /* B reports an open remainder when A is present without it. */

/* The bounds. */
#ifndef CRASHES
#define CRASHES 0
#endif
#ifndef CUTS
#define CUTS 0
#endif
#ifndef WIPES
#define WIPES 0     /* A returns with an empty disk. */
#endif
#ifndef FOREVER
#define FOREVER 0   /* A may stay away. */
#endif
#define OLD 4
#define NEW 2
#define ALL (OLD + NEW)
byte crashes, cuts, wipes, forever;

/* The messages 1 to OLD are the old queue. `acknowledged` of the `length` entries of the queue are done. */
typedef Session { byte queue[ALL + OLD], length, acknowledged, through, staged, published, reported }
Session memory, disk;
bit hasCopy = 1, isUp = 1, isGone, isLinked = 1, isInFlight, isWaitOver;
byte next = 2;                          /* The page that A sends next. */
chan wire = [2] of { byte };

/* The observer. */
byte got[ALL + 1], latest, mayRepeat;
hidden byte i;

#define IS_OPEN (memory.through < OLD && !memory.reported)
#define WAITS (IS_OPEN && !isWaitOver && ON(STAGE))
inline copy(to, from) {
  for (i : 0 .. ALL + OLD - 1) { to.queue[i] = from.queue[i] };
  to.length = from.length; to.acknowledged = from.acknowledged; to.through = from.through;
  to.staged = from.staged; to.published = from.published; to.reported = from.reported
}
inline append(message) { memory.queue[memory.length] = message; memory.length++ }
/* A begins again with its first page. */
inline cut() { do :: wire ? _ :: empty(wire) -> break od; isLinked = 0; next = 1 }
#define IS_COMMITTED (memory.length == disk.length && memory.acknowledged == disk.acknowledged && \
  memory.through == disk.through && memory.published == disk.published && memory.reported == disk.reported)

proctype sender() {
end:
  do
  :: d_step { isLinked && hasCopy && next <= OLD && nfull(wire) ->
       wire ! next; next++; WHEN(next > OLD && !ON(KEEP)) hasCopy = 0 END }
  :: d_step { isLinked && hasCopy && disk.through == OLD -> hasCopy = 0 }
  :: d_step { crashes && isUp -> crashes--; printf("A crashes\n"); isUp = 0; cut() }
  :: d_step { wipes && !isUp && !isGone -> wipes--; printf("A loses its disk\n"); hasCopy = 0 }
  :: d_step { forever && !isUp -> forever = 0; isGone = 1 }
  :: d_step { !isUp && !isGone -> isUp = 1 }
  :: d_step { cuts && isLinked -> cuts--; printf("the link breaks\n"); cut() }
  :: d_step { isUp && !isLinked -> isLinked = 1 }
  od
}

proctype receiver() {
  byte page;
end:
  do
  :: d_step { nempty(wire) ->
       wire ? page; printf("B gets page %d\n", page);
       WHEN(ON(OWED) && (page > memory.through || !ON(THROUGH)) && memory.length < ALL + OLD - NEW) append(page) END;
       memory.through = MAX(memory.through, page); page = 0 }
  /* A publisher repeats a message that a crash has lost, because it has no acknowledgement. */
  :: d_step { memory.published < NEW -> memory.published++; memory.staged++ }
  :: d_step { memory.staged && !WAITS -> append(OLD + memory.published - memory.staged + 1); memory.staged-- }
  :: d_step { !IS_COMMITTED -> copy(disk, memory) }
  /* The wait outlasts each restart. */
  :: d_step { isGone && !isWaitOver && ON(DEADLINE) -> isWaitOver = 1 }
  :: d_step { isLinked && !hasCopy && empty(wire) && IS_OPEN && ON(TALLY) -> memory.reported = OLD - memory.through }
  :: d_step { crashes ->
       crashes--; printf("B crashes\n");
       /* Only a message whose acknowledgement is not on disk may come again. */
       for (i : disk.acknowledged .. memory.acknowledged + isInFlight - 1) { mayRepeat = mayRepeat | BIT(memory.queue[i]) };
       copy(memory, disk); isInFlight = 0; cut() }
  /* [MQTT-4.6.0-6] The client gets each message in order. */
  :: d_step { !isInFlight && memory.acknowledged < disk.length ->
       page = memory.queue[memory.acknowledged]; printf("the client gets %d\n", page);
       if
       :: got[page] -> assert(HAS(mayRepeat, page)); mayRepeat = mayRepeat & ~BIT(page)
       :: else -> assert(page > latest); latest = page; got[page] = 1
       fi;
       isInFlight = 1; page = 0 }
  :: d_step { isInFlight -> isInFlight = 0; memory.acknowledged++ }
  od
}

init {
  byte missing, wiped;
  atomic {
    BOUND(without, WITHOUT); BOUND(crashes, CRASHES); BOUND(cuts, CUTS); BOUND(wipes, WIPES); BOUND(forever, FOREVER);
    wiped = wipes; append(1); memory.through = 1; copy(disk, memory);
    run sender(); run receiver()
  };
  /* New messages always arrive. Old ones are missing only with A's disk, and are counted once A is back without them. */
  atomic {
    timeout ->
    for (i : 1 .. OLD) { missing = missing + !got[i] };
    assert(got[OLD + 1] && got[ALL]);
    assert(missing == 0 || isGone || (wipes < wiped && missing == disk.reported))
  }
}
