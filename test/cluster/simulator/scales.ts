// Constants of the broker that a run can scale down, by their files below src. platform.ts turns them into variables.

/** With the scale "batches", 30 clients need several batches, pages and frames, as a large fleet does. */
const batches = {
  "cluster/forward/forwardFrames.ts": { frameBytes: 200 },
  "cluster/forward/Entry.ts": { maxRunBytes: 100 },
  "cluster/forward/GapFiller.ts": { entriesAtATime: 3, idsAtATime: 2 },
  "cluster/forward/PeerStream.ts": { closeGapFrom: 4, assignedPerTick: 20, pageBytes: 800 },
  "cluster/forward/Redelivery.ts": { entriesAtATime: 3 },
  "cluster/forward/SessionGaps.ts": { frameBytes: 100 },
  "cluster/membership/Membership.ts": { entriesPerFrame: 2 },
  "cluster/replicas/Replica.ts": { deltaBytes: 100, sweptPerTick: 2 },
  "cluster/routes/RouteExchange.ts": { framesAtATime: 1 },
  "cluster/sessions/Takeover.ts": { atATime: 2 },
  "cluster/sessions/sessionFrames.ts": { partBytes: 300 },
  "cluster/sessions/database/OwnerBatches.ts": { maxChanges: 3 },
  "cluster/sessions/gossip/GossipOwnership.ts": { checksPerTick: 2 },
  "cluster/sessions/gossip/Polls.ts": { questionsAtOnce: 2 },
  "cluster/sessions/gossip/SessionIndex.ts": { frameBytes: 40, framesPerTurn: 1 },
  "cluster/sessions/reconcile/ConnectionRecords.ts": { frameBytes: 100, recordsPerTick: 4 },
  "cluster/sessions/reconcile/WillBackup.ts": { willsPerTick: 1 },
  "cluster/sessions/reconcile/WillCopies.ts": { frameBytes: 50, sessionsPerTick: 2 },
  "cluster/streams/LogHandOver.ts": { blocksAtOnce: 1 },
  "broker/session/groups/GiveBack.ts": { pageSize: 3 },
  "broker/session/groups/GroupQueue.ts": { messagesPerTurn: 3 },
  "broker/session/move/DedupWindow.ts": { endedAtOnce: 2 },
  "broker/session/outgoing/Backlog.ts": { smallPage: 8, absentPage: 2, freshAtMost: 8 },
  "broker/session/streams/StreamReaders.ts": { messagesPerTurn: 4 },
  "store/eachRecord.ts": { rowsPerPage: 3 }
}

/** With the scale "pages", a queue of five messages is long, and few pages fit into the budgets of a node. */
const pages = {
  "cluster/sessions/Arrivals.ts": { pagesAtOnce: 2 },
  "broker/session/move/PageBudget.ts": { garbageBytes: Infinity },
  "broker/session/move/SessionReadout.ts": { pageSize: 4 },
  "broker/session/move/Staging.ts": { shortDonorBytes: 3_000 },
  "broker/session/move/Transfers.ts": { readoutBytes: 30_000 }
}

/** With the scale "outboxes", an outbox has 20 messages in memory, and the others in pages on disk. */
const outboxes = {
  "cluster/forward/Outbox.ts": { memoryMessages: 20 },
  "cluster/forward/Overflow.ts": { pageRows: 4, readPages: 2, warmPages: 2 }
}

/** With the scale "times", a fault of 90 s outlasts each time-out. */
const times = {
  "cluster/forward/Backlogs.ts": { longestMillis: 60_000 },
  "cluster/replicas/ClusterTime.ts": { restoredMillis: 60_000 },
  "cluster/sessions/Departures.ts": { relayMillis: 70_000 }
}

/** The settings of the scale "times". Each is longer than an ordinary fault. */
export const shortTimeouts = { "cluster.restart_timeout": "40s", "cluster.forget_after": "70s" }

export const scales = { batches, outboxes, pages, times }
export type Scale = keyof typeof scales
