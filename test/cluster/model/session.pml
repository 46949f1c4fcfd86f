/* The persistent session of one client on three nodes: index, begin, move, replacement and end (ADR 0009).
   A node reads only its own `node[n]` and the frames that reach it. The variables under "the observer" serve only the
   assertions. A link is ordered, and loses its frames when it breaks. A commit takes time, and meanwhile the node takes
   no frame about this client. A crash keeps only the disk. Each CONNECT may be abandoned, and is served all the same.
   Left out: routes, which follow the index here, and the stream of messages, which takes each one over exactly once. */
#include "bounds.h"

/* The rules. */
#define LIST 1      /* A node lists its own copies to each peer: all on a new link, and then each change. */
#define POLL 2      /* Before a node begins a session, it asks all linked peers for their highest entry. */
#define INTENT 3    /* A peer remembers a poll until its result is listed. Meanwhile it contests others and takes no CONNECT. */
#define COMPLETE 5  /* A poll counts only if a node that takes part has had the list of each member since its start. */
#define MEET 7      /* A node with an empty store polls only after a peer has named the members. */
#define WAIT 8      /* An entry of an absent member means "server unavailable", until that member is overdue. */
#define FREEZE 9    /* The holder commits its copy as sent before it sends it. */
#define STORE 10    /* A node lists and serves only what it has committed. */
#define THAW 11     /* A sent copy serves again if the receiver's list on a later link has no successor. */
#define DENY 12     /* The list on a new link waits for the commits of what came over the former link. */
#define DISK 13     /* A member with another store denies nothing. What was sent to it or kept for it is donated. */
#define LINGER 14   /* A donor stays until each member has seen a successor, and has no more messages for it. */
#define ONCE 15     /* A session remembers the donations that it has taken, also through a move. */
#define REPLACE 16  /* The entries of an overdue member do not count, and a copy that was sent to it becomes a donor. */
#define YIELD 17    /* A copy becomes a donor as soon as its node sees a higher token. */
#define RETURN 18   /* A node that is not complete polls before it serves its own copy. */
#define DONATE 19   /* A donor gives its messages to the holder, and keeps them until they are committed there. */
#define REDELIVER 20 /* A node gives the holder the messages that it has kept for an overdue member. */
#define TOMBSTONE 21 /* An ended session stays listed until each member has confirmed that it has no older copy. */
#define CLEAN 22    /* A clean start polls too, but begins a session whatever the entries say, and whoever is absent. */
#define FRESH 23    /* A node is not complete from a new link until that peer's list has arrived. */
#define OPEN 24     /* After a stop, a node takes clients only when it has links to the running members. Otherwise that is a split. */

/* The bounds. */
#ifndef NODES
#define NODES 3     /* the members at the start */
#endif
#ifndef SESSION
#define SESSION 0   /* 1: node 0 has the session at the start */
#endif
#ifndef CONNECTS
#define CONNECTS 2  /* One more follows when all is at rest. */
#endif
#ifndef CLEANS
#define CLEANS 0    /* 1: each CONNECT may ask for a clean start */
#endif
#ifndef MESSAGES
#define MESSAGES 0  /* 1: any node acknowledges one QoS 2 message for the session */
#endif
#ifndef ENDS
#define ENDS 0      /* The session expires, or its client ends it. */
#endif
#ifndef CUTS
#define CUTS 0      /* One link breaks. */
#endif
#ifndef CRASHES
#define CRASHES 0
#endif
#ifndef STOPS
#define STOPS 0
#endif
#ifndef WIPES
#define WIPES 0     /* A node returns with a new disk. */
#endif
#ifndef JOINS
#define JOINS 0     /* 1: node 2 joins, with NODES=2 */
#endif
#ifndef LEAVES
#define LEAVES 0
#endif
#ifndef OVERDUE
#define OVERDUE 0   /* 1: an absence can outlast the wait */
#endif
#ifndef FOREVER
#define FOREVER 0   /* 1: a node that crashes or stops never returns */
#endif
byte nodes, session, connects, cleans, messages, ends, cuts, crashes, stops, wipes, joins, leaves, outlasts, forever;

/* An entry is a token and a state. A token has a generation, whether a clean start began it and on which node, and
   the number of moves since.
   A trail prints an entry in octal: its last digit is the state, and the one before it counts the moves. */
#define Held 1
#define Sent 2
#define Donor 3
#define Ended 4
#define STATE(entry) ((entry) & 7)
#define TOKEN(entry) ((entry) >> 3)
#define LINEAGE(entry) ((entry) >> 6)
#define IS_CLEAN(entry) HAS(entry, 8)
#define GENERATION(entry) ((entry) >> 9)
#define AS(entry, state) (((entry) & ~7) | (state))
#define FIRST(generation, isClean, n) (((generation) << 9) | ((isClean) << 8) | ((n) << 6) | Held)
#define MOVED(entry) AS((entry) + 8, Held)
#define LISTED(entry) (STATE(entry) == Sent -> AS(entry, Held) : (entry))
#define WANTS(entry, older) (!IS_CLEAN(entry) || LINEAGE(entry) == LINEAGE(older))
#define IS_LIVE(entry) (STATE(entry) == Held || STATE(entry) == Sent)

#define Queued 1
#define Delivered 2
#define NOBODY 3

#define Idle 0
#define Polling 1
#define Claiming 2
#define Storing 3

typedef Node {
  /* on disk */
  short stored; byte storedMessage;
  byte receiver = NOBODY;   /* of a sent copy */
  byte outbox = NOBODY;     /* the member for which this node keeps the message */
  bit isStranded;           /* That member has another store now. */
  byte members;
  byte otherStore;          /* the members whose next handshake will name another store */
  byte clock;               /* the highest generation that the hybrid clock has seen */
  /* in memory */
  short copy; byte message; /* They differ from the disk while a commit runs. */
  short index[3];           /* the last entry of each peer */
  short top;                /* the highest entry that counts, with the own one */
  byte links, heard, overdue, intents;
  byte phase, awaited, voters, completeVoters; short highest; bit isContested, isClean; /* the CONNECT that waits */
  bit isSending, isInDoubt, isDonating;
  byte seenBy, toldSeen
}
Node node[3];

mtype = { List, Poll, Vote, Claim, Session, Refusal, Donation, Taken, Seen };
chan wire[6] = [7] of { mtype, short, byte };
#define WIRE(from, to) wire[(from) * 2 + (to) - ((to) > (from))]
#define Complete 1
#define Contested 2

/* The client, and the machines that are off for ever. */
byte waitsAt = NOBODY, connectedTo = NOBODY, gone, left;
byte closed;                /* the nodes whose listeners have not opened since their stop */
bit wantsClean, hadFault, hadCut;

/* The observer. */
short current;              /* the entry that was served last. 0: there is no session */
short ended;
byte failed;                /* the nodes that were overdue or have lost their disk */
bit isOwed, wasDelivered, wasSplit, isUnordered;
/* The exception "older session": a node cannot know of the replacement. */
#define MAY_REGRESS (failed && (wasSplit || COUNT(failed) > 1 || isUnordered))

hidden byte self, i, j, kind, flags;
byte unsettled;              /* the nodes that have had an event in this step */
hidden short entry, known;

#define me node[n]
#define PEERS (me.members & ~BIT(n))
#define IS_COMMITTING(n) (node[n].copy != node[n].stored || node[n].message != node[n].storedMessage)
#define IS_COMPLETE ((PEERS & ~me.heard) == 0)
#define IS_READY(n) (!HAS(gone, n) && !IS_COMMITTING(n))
#define KNOWN MAX(MAX(me.copy, me.index[0]), MAX(me.index[1], me.index[2]))
#define RIVALS (ON(INTENT) -> me.intents & ~me.overdue : 0)
#define IS_HOLDER (STATE(me.copy) == Held && me.top == me.copy)
#define HAS_REPLACED(m) (HAS(me.links, m) && node[m].stored > me.copy && (node[m].stored & 63) == Held)
#define ARE_TWINS(a, b) (STATE(node[a].copy) == Held && STATE(node[b].copy) == Held && \
  LINEAGE(node[a].copy) == LINEAGE(node[b].copy))

inline send(to, frame, value, more) { assert(len(WIRE(n, to)) < 7); WIRE(n, to) ! frame, value, more }

inline listTo(from, to) {
  assert(len(WIRE(from, to)) < 7);
  WIRE(from, to) ! List, LISTED((ON(STORE) -> node[from].stored : node[from].copy)), (node[from].phase == Polling)
}

inline list() { for (i : 0 .. 2) { WHEN(HAS(me.links, i)) listTo(n, i) END } }

inline finish() {
  me.phase = Idle; me.awaited = 0; me.voters = 0; me.completeVoters = 0; me.highest = 0; me.isContested = 0; me.isClean = 0;
  WHEN(waitsAt == n) waitsAt = NOBODY END
}

/* CONNACK. */
inline serve() {
  printf("%d serves %o\n", n, me.copy);
  assert(me.copy >= current || MAY_REGRESS);                                  /* A returning copy only donates. */
  assert(!ended || TOKEN(me.copy) > TOKEN(ended) || MAY_REGRESS);             /* An ended session stays ended. */
  WHEN(LINEAGE(me.copy) != LINEAGE(current))
    assert(!current || failed || IS_CLEAN(me.copy));                                            /* Session present is never 0. */
    WHEN(IS_CLEAN(me.copy)) isOwed = 0 END;
    wasDelivered = 0
  END;
  current = me.copy;
  WHEN(waitsAt == n) connectedTo = n END
}

inline become(value) {
  me.copy = value; me.seenBy = 0;
  WHEN(STATE(me.copy) != Held && connectedTo == n) connectedTo = NOBODY END;
  WHEN(STATE(me.copy) == 0 || STATE(me.copy) == Ended) me.message = 0 END;
  assert(!ARE_TWINS(0, 1) && !ARE_TWINS(0, 2) && !ARE_TWINS(1, 2) || isUnordered) /* One copy serves. */
}

/* Queues the message in the copy, and commits it. */
inline take(a) {
  WHEN(node[a].copy && STATE(node[a].copy) != Ended && (node[a].message == 0 || !ON(ONCE)))
    node[a].message = Queued; node[a].storedMessage = Queued
  END
}

inline findTop() {
  me.top = me.copy; known = me.copy;
  for (i : 0 .. 2) {
    known = MAX(known, me.index[i]);
    WHEN((!HAS(me.overdue, i) || !ON(REPLACE)) && (HAS(me.links, i) || ON(WAIT))) me.top = MAX(me.top, me.index[i]) END
  }
}

#define IS_UNANIMOUS ((PEERS & ~me.voters & ~me.overdue) == 0)
#define IS_INFORMED (IS_UNANIMOUS || me.completeVoters || IS_COMPLETE || !ON(COMPLETE))

inline begin() {
  me.clock++;
  WHEN(me.clock <= GENERATION(MAX(current, ended)) && failed) isUnordered = 1 END;
  WHEN(me.message == Delivered) me.message = 0 END;
  become(FIRST(me.clock, me.isClean, n)); me.phase = Storing
}

inline endPoll() {
  me.highest = MAX(me.highest, me.top);
  if
  :: me.isContested || RIVALS || !(IS_INFORMED || me.isClean) -> finish(); list()
  :: else ->
    if
    :: me.isClean ->
      WHEN(PEERS & ~me.voters || !me.members) failed = failed | BIT(n); wasSplit = 1 END;
      me.message = 0; begin()
    :: !me.isClean && STATE(me.copy) == Held && me.highest == me.copy -> serve(); finish(); list()
    /* A donor proves that there was a successor. Only all members together can say that it is gone. */
    :: !me.isClean && (!me.highest || STATE(me.highest) == Ended || STATE(me.highest) == Donor && IS_UNANIMOUS) ->
      /* The exception "older session": a client can begin a session on each side of a split. */
      WHEN(hadCut && !IS_UNANIMOUS && (!session || ended)) failed = failed | BIT(n); wasSplit = 1 END;
      begin()
    :: else -> finish(); list()
    fi
  fi
}

#define IS_HOLDER_AT(m) (HAS(me.links, m) && STATE(me.top) == Held && me.index[m] == me.top)
#define IS_KEPT_IN_VAIN (me.outbox != NOBODY && (me.isStranded || (HAS(me.overdue, me.outbox) && ON(REDELIVER))))

/* What this node owes to its peer i. */
inline offer() {
  WHEN(IS_KEPT_IN_VAIN && IS_HOLDER_AT(i)) me.outbox = i; me.isStranded = 0 END;
  WHEN(STATE(me.copy) == Donor && me.message == Queued && !me.isDonating && IS_HOLDER_AT(i) && ON(DONATE))
    me.isDonating = 1; send(i, Donation, me.copy, 0)
  END;
  /* The barrier. It waits for a claim of this node, because an older copy may be on its way here. */
  WHEN(HAS(me.links & ~me.toldSeen, i) && (
    STATE(me.index[i]) == Ended && me.phase != Claiming && (!me.copy || STATE(me.copy) == Ended || me.copy > me.index[i]) ||
    STATE(me.index[i]) == Donor && TOKEN(me.top) > TOKEN(me.index[i]) && (me.outbox != i || me.isStranded)))
    me.toldSeen = me.toldSeen | BIT(i); send(i, Seen, me.index[i], 0)
  END
}

/* Follows each event of a node. */
inline settle() {
  findTop();
  WHEN(!IS_COMMITTING(n))
    if
    :: me.copy && STATE(me.copy) != Ended && TOKEN(known) > TOKEN(me.copy) && STATE(known) == Ended -> become(0)
    :: else ->
      if
      :: IS_LIVE(me.copy) && TOKEN(known) > TOKEN(me.copy) && (ON(YIELD) || STATE(me.copy) == Sent) ->
        become(AS(me.copy, Donor))
      :: STATE(me.copy) == Sent && HAS(me.overdue, me.receiver) && ON(REPLACE) -> become(AS(me.copy, Donor))
      :: STATE(me.copy) == Donor && (me.message != Queued || !ON(DONATE)) &&
         ((PEERS & ~me.seenBy) == 0 || !ON(LINGER)) -> become(0)
      :: STATE(me.copy) == Ended && ((PEERS & ~me.seenBy) == 0 || !ON(TOMBSTONE)) -> become(0)
      :: else
      fi
    fi;
    findTop();
    WHEN(me.phase == Polling && me.awaited == 0 && !IS_COMMITTING(n)) endPoll(); findTop() END
  END;
  WHEN(!IS_COMMITTING(n))
    WHEN(IS_KEPT_IN_VAIN && IS_HOLDER) me.outbox = NOBODY; me.isStranded = 0; take(n) END;
    for (i : 0 .. 2) { offer() }
  END
}

/* A CONNECT makes one attempt. The code repeats it until `claim_timeout`, which is the same as a further CONNECT. */
inline attempt() {
  if
  :: RIVALS -> finish()
  :: !RIVALS && !me.isClean && IS_HOLDER && (IS_COMPLETE || !ON(RETURN)) ->
    assert(!HAS_REPLACED(0) && !HAS_REPLACED(1) && !HAS_REPLACED(2));         /* The exception ends with the split. */
    serve(); finish()
  :: else ->
    if
    :: !me.isClean && STATE(me.top) == Held && me.top != me.copy ->
      for (i : 0 .. 2) { WHEN(me.index[i] == me.top && HAS(me.links, i)) me.awaited = BIT(i); j = i END };
      if :: me.awaited -> me.phase = Claiming; send(j, Claim, 0, 0) :: else -> finish() fi
    :: !me.isClean && STATE(me.top) == Sent || (me.members == 0 && ON(MEET)) -> finish()
    :: else ->
      me.phase = Polling;
      if
      :: ON(POLL) -> me.awaited = me.links; for (i : 0 .. 2) { WHEN(HAS(me.links, i)) send(i, Poll, 0, 0) END }
      :: else -> me.voters = me.links; me.completeVoters = me.links
      fi
    fi
  fi
}

inline commit() {
  printf("%d commits %o\n", n, me.copy);
  entry = me.stored; me.stored = me.copy; me.storedMessage = me.message;
  WHEN(STATE(me.copy) != Sent) me.receiver = NOBODY; me.isInDoubt = 0 END;
  WHEN(me.phase == Storing) WHEN(IS_HOLDER) serve() END; finish() END;
  WHEN(me.isSending) me.isSending = 0; send(me.receiver, Session, me.copy, me.message) END;
  WHEN(LISTED(entry) != LISTED(me.copy)) list() END
}

/* Once no fault can follow, a slow commit looks like slow frames. So it ends at once, which saves states. */
inline settleAll() {
  self = n;
  for (n : 0 .. 2) {
    do
    :: HAS(unsettled & ~gone, n) ->
       settle();
       if :: IS_COMMITTING(n) && crashes + cuts + wipes == 0 && ON(DENY) -> commit() :: else -> break fi
    :: else -> break
    od
  };
  n = self; unsettled = 0
}

inline receive() {
  WIRE(m, n) ? kind, entry, flags;
  printf("%d > %d: ", m, n); printm(kind); printf(" %o, flags %d\n", entry, flags);
  if
  :: kind == List ->
    WHEN(me.index[m] != entry) me.toldSeen = me.toldSeen & ~BIT(m) END;
    me.index[m] = entry; me.heard = me.heard | BIT(m); me.clock = MAX(me.clock, GENERATION(entry));
    me.intents = me.intents & ~BIT(m) | (flags << m);
    findTop();
    WHEN(me.isInDoubt && me.receiver == m && TOKEN(known) == TOKEN(me.copy) && ON(THAW)) become(AS(me.copy, Held)) END
  :: kind == Poll ->
    flags = (IS_COMPLETE || !ON(COMPLETE)) | ((RIVALS & ~BIT(m) || (me.phase != Idle && ON(INTENT))) -> Contested : 0);
    me.intents = me.intents | BIT(m);
    send(m, Vote, me.top, flags | me.clock << 2)
  :: kind == Vote ->
    me.awaited = me.awaited & ~BIT(m); me.voters = me.voters | BIT(m); me.clock = MAX(me.clock, flags >> 2);
    me.completeVoters = me.completeVoters | ((flags & Complete) << m);
    me.highest = MAX(me.highest, entry);
    WHEN(flags & Contested) me.isContested = 1 END
  :: kind == Claim ->
    if
    :: IS_HOLDER && me.phase == Idle ->
      become(AS(me.copy, Sent)); me.receiver = m;
      if :: ON(FREEZE) -> me.isSending = 1 :: else -> send(m, Session, me.copy, me.message) fi
    :: else -> send(m, Refusal, 0, 0)
    fi
  :: kind == Session ->
    /* A donor on this node gives its message at once. */
    WHEN(me.message != Queued || !WANTS(entry, me.copy) || flags == Delivered && ON(ONCE)) me.message = flags END;
    become(MOVED(entry)); me.phase = Storing; me.awaited = 0;
    WHEN(!ON(STORE)) list() END
  :: kind == Refusal -> finish()
  :: kind == Donation ->
    WHEN(STATE(me.copy) == Held && WANTS(me.copy, entry)) take(n) END;
    send(m, Taken, me.copy, (STATE(me.copy) == Held))
  :: kind == Taken ->
    me.isDonating = 0;
    WHEN(flags && STATE(me.copy) == Donor && TOKEN(entry) > TOKEN(me.copy)) me.message = 0; me.storedMessage = 0 END
  :: kind == Seen -> WHEN(entry == me.copy) me.seenBy = me.seenBy | BIT(m) END
  fi
}

/* One end of a link that breaks. */
inline lose(a, b) {
  do :: WIRE(b, a) ? _, _, _ :: empty(WIRE(b, a)) -> break od;
  node[a].links = node[a].links & ~BIT(b); node[a].toldSeen = node[a].toldSeen & ~BIT(b); node[a].isDonating = 0;
  WHEN(node[a].receiver == b) node[a].isSending = 0; node[a].isInDoubt = 1 END;
  WHEN(HAS(node[a].awaited, b)) node[a].awaited = node[a].awaited & ~BIT(b); WHEN(node[a].phase == Claiming) node[a].phase = Idle; WHEN(waitsAt == a) waitsAt = NOBODY END END END
}

/* The process ends, and starts again without links. */
inline restart() {
  for (j : 0 .. 2) { WHEN(HAS(me.links, j)) lose(n, j); lose(j, n); unsettled = unsettled | BIT(j) END };
  finish(); WHEN(connectedTo == n) connectedTo = NOBODY END;
  me.message = me.storedMessage; me.index[0] = 0; me.index[1] = 0; me.index[2] = 0;
  me.heard = 0; me.overdue = 0; me.intents = 0; me.isSending = 0;
  become(me.stored);
  me.isInDoubt = (STATE(me.copy) == Sent); WHEN(!me.isInDoubt) me.receiver = NOBODY END
}

/* The observer excuses the message if it was on this disk. */
inline loseDisk() {
  WHEN(me.storedMessage == Queued || me.outbox != NOBODY) isOwed = 0 END
}

/* One end of a new link. The handshake names the store and the members. */
inline meet(a, b) {
  node[a].links = node[a].links | BIT(b); node[a].overdue = node[a].overdue & ~BIT(b);
  node[a].members = (node[a].members | node[b].members | BIT(a) | BIT(b)) & ~left;
  WHEN(HAS(node[a].otherStore, b) && ON(DISK))
    node[a].index[b] = 0;
    WHEN(node[a].outbox == b) node[a].isStranded = 1 END;
    WHEN(node[a].receiver == b) node[a].copy = AS(node[a].copy, Donor); node[a].isInDoubt = 0 END
  END;
  node[a].otherStore = node[a].otherStore & ~BIT(b);
  WHEN(ON(FRESH)) node[a].heard = node[a].heard & ~BIT(b) END;
  WHEN(ON(LIST)) listTo(a, b) END;
  unsettled = unsettled | BIT(a)
}

#define IS_FLUSHED(n) (len(wire[(n) * 2]) + len(wire[(n) * 2 + 1]) == 0)
#define EXISTS(n) ((n) < nodes || joins)
/* Nodes that differ only by their numbers would give the same runs. So the first fault hits only one of them. */
#define MAY_HIT(n) (hadFault || joins || (n) <= session)

/* The events of node n that concern its peer m. */
proctype link(byte n, m) {
end:
  do :: atomic { if
  :: d_step { nempty(WIRE(m, n)) && IS_READY(n) -> receive(); unsettled = BIT(n) }
  :: d_step { n < m && HAS(me.links, m) && cuts && (hadFault || joins || MAY_HIT(n) && m == n + 1) ->
       cuts--; hadFault = 1; hadCut = 1; wasSplit = outlasts; printf("link %d-%d breaks\n", n, m);
       lose(n, m); lose(m, n); unsettled = BIT(n) | BIT(m) }
  :: d_step { n < m && !HAS(me.links, m) && !HAS(gone, n) && !HAS(gone, m) &&
       (me.members || node[m].members) && (IS_READY(n) && IS_READY(m) || !ON(DENY)) ->
       printf("link %d-%d is up\n", n, m); meet(n, m); meet(m, n) }
  :: d_step { outlasts && IS_READY(n) && HAS(PEERS & ~me.links & ~me.overdue & ~left, m) ->
       printf("%d is overdue for %d\n", m, n);
       WHEN(HAS(node[m].heard, n)) wasSplit = 1 END; /* It has not restarted, so to m this is a split. */
       me.overdue = me.overdue | BIT(m); failed = failed | BIT(m); unsettled = BIT(n) }
  /* The news of a leave. */
  :: d_step { IS_READY(n) && HAS(me.members & left, m) ->
       me.members = me.members & ~BIT(m); me.index[m] = 0; me.intents = me.intents & ~BIT(m); unsettled = BIT(n) }
  /* The stream of messages. */
  :: d_step { me.outbox == m && !me.isStranded && HAS(me.links, m) && IS_READY(m) ->
       me.outbox = NOBODY; take(m); unsettled = BIT(n) | BIT(m);
       printf("%d gives the message to %d\n", n, m) }
  fi; d_step { settleAll() } } od
}

proctype machine(byte n) {
end:
  do :: atomic { if
  :: d_step { !HAS(gone, n) && IS_COMMITTING(n) -> commit(); unsettled = BIT(n) }
  :: d_step { HAS(closed & ~gone, n) && (PEERS & ~me.links & ~closed & ~gone) == 0 -> closed = closed & ~BIT(n) }
  :: connects && !HAS(closed, n) && IS_READY(n) && me.phase == Idle ->
     if :: cleans -> wantsClean = 1 :: wantsClean = 0 fi;
     d_step {
       connects--; printf("CONNECT to %d, clean start %d\n", n, wantsClean);
       waitsAt = n; connectedTo = NOBODY; me.isClean = wantsClean && ON(CLEAN); attempt(); unsettled = BIT(n) }
  :: d_step { connectedTo == n && IS_READY(n) && me.message == Queued ->
       assert(!wasDelivered || MAY_REGRESS);                                  /* No QoS 2 message repeats. */
       wasDelivered = 1; isOwed = 0; me.message = Delivered; me.storedMessage = Delivered }
  :: d_step { messages && current && IS_READY(n) && IS_COMPLETE && KNOWN && STATE(KNOWN) != Ended ->
       messages--; printf("PUBLISH to %d\n", n);
       /* It is owed, unless a clean start has ended the session, or this node knows that its disk is lost. */
       isOwed = WANTS(current, KNOWN) && (IS_LIVE(KNOWN) || !failed || outlasts);
       if :: KNOWN == me.copy -> take(n) :: else -> for (i : 0 .. 2) { WHEN(me.index[i] == KNOWN) me.outbox = i END } fi;
       unsettled = BIT(n) }
  :: d_step { ends && IS_READY(n) && IS_HOLDER && me.copy == current && me.phase == Idle ->
       ends--; printf("the session ends on %d\n", n);
       ended = current; current = 0; isOwed = 0; messages = 0;
       become(AS(me.copy + 8, Ended)); me.stored = me.copy; me.storedMessage = 0; list(); unsettled = BIT(n) }
  :: d_step { crashes && MAY_HIT(n) && !HAS(gone, n) ->
       crashes--; hadFault = 1; printf("%d crashes\n", n);
       restart(); WHEN(forever) gone = gone | BIT(n); loseDisk() END; unsettled = unsettled | BIT(n) }
  :: d_step { stops && MAY_HIT(n) && IS_READY(n) && me.phase == Idle && IS_FLUSHED(n) ->
       stops--; hadFault = 1; printf("%d stops\n", n); WHEN(ON(OPEN)) closed = closed | BIT(n) END;
       restart(); WHEN(forever) gone = gone | BIT(n); loseDisk() END; unsettled = unsettled | BIT(n) }
  :: d_step { wipes && MAY_HIT(n) && !HAS(gone, n) ->
       wipes--; hadFault = 1; printf("%d gets a new disk\n", n);
       loseDisk(); failed = failed | BIT(n);
       me.stored = 0; me.storedMessage = 0; me.outbox = NOBODY; me.isStranded = 0; me.members = 0; me.otherStore = 0;
       for (i : 0 .. 2) { WHEN(i != n) node[i].otherStore = node[i].otherStore | BIT(n) END };
       restart(); unsettled = unsettled | BIT(n) }
  /* A node leaves when it has nothing left. Its peers take its sessions as for an abandoned CONNECT. */
  :: d_step { leaves && MAY_HIT(n) && IS_READY(n) && me.copy == 0 && me.phase == Idle && me.outbox == NOBODY ->
       leaves--; hadFault = 1; printf("%d leaves\n", n);
       restart(); gone = gone | BIT(n); left = left | BIT(n) }
  fi; d_step { settleAll() } } od
}

#define IS_TIDY(n) (HAS(gone, n) || node[n].copy == 0 || connectedTo == n)
#define KNOWS_ABSENT(n, m) (HAS(gone & ~left, m) && !HAS(gone, n) && (node[n].index[m] || HAS(node[n].intents, m)))
#define IS_AWAITED(m) (HAS(gone & ~left, m) && (node[m].stored || KNOWS_ABSENT(0, m) || KNOWS_ABSENT(1, m) || KNOWS_ABSENT(2, m) || \
  node[0].receiver == m || node[1].receiver == m || node[2].receiver == m))

init {
  byte n;
  atomic {
    BOUND(without, WITHOUT); BOUND(nodes, NODES); BOUND(session, SESSION); BOUND(connects, CONNECTS);
    BOUND(cleans, CLEANS);
    BOUND(messages, MESSAGES); BOUND(ends, ENDS); BOUND(cuts, CUTS); BOUND(crashes, CRASHES); BOUND(stops, STOPS);
    BOUND(wipes, WIPES); BOUND(joins, JOINS); BOUND(leaves, LEAVES); BOUND(outlasts, OVERDUE); BOUND(forever, FOREVER);
    d_step {
      WHEN(session) current = FIRST(1, 0, 0); node[0].copy = current; node[0].stored = current END;
      for (n : 0 .. nodes - 1) {
        me.members = BIT(nodes) - 1; me.links = PEERS; me.heard = PEERS; me.clock = session; me.top = current;
        WHEN(n > 0) me.index[0] = current END
      };
      n = 0
    };
    run machine(0); run machine(1); run link(0, 1); run link(1, 0);
    WHEN(EXISTS(2)) run machine(2); run link(0, 2); run link(2, 0); run link(1, 2); run link(2, 1) END
  };
  /* The faults have ended, and all is at rest. The client connects to any node. */
  atomic { timeout -> connects = 1; ends = 0; messages = 0; stops = 0; leaves = 0 };
  timeout ->
  assert(connects == 0 && node[0].phase + node[1].phase + node[2].phase == Idle); /* Each CONNECT gets a response. */
  if
  :: connectedTo == NOBODY ->
    /* Within the wait, only the clients of the absent node wait. */
    assert(!wantsClean || node[0].intents || node[1].intents || node[2].intents);
    assert(!outlasts && (IS_AWAITED(0) || IS_AWAITED(1) || IS_AWAITED(2)))
  :: else ->
    assert(!isOwed || gone != left && !outlasts);                             /* No acknowledged message is lost. */
    assert(gone != left || IS_TIDY(0) && IS_TIDY(1) && IS_TIDY(2))            /* Donors and tombstones end. */
  fi
}
