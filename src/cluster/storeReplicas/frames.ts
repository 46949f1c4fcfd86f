// The frames between the owner of a store and the holder of its replica. The owner offers a stream, the holder says
// where it has to begin, and then confirms the batches that it has committed. Either side can end the stream.
import type { History, Position } from "../../store/replication/records.ts"
import * as Layout from "../Layout.ts"

const oneOf = <const Name extends string>(names: ReadonlyArray<Name>, unknown: NoInfer<Name>) =>
  Layout.transform(Layout.text, (text) => names.find((name) => name === text) ?? unknown, (name) => name)

const position: Layout.Layout<Position> = Layout.struct({ run: Layout.uint64, commit: Layout.uint64 })
const history: Layout.Layout<History> = Layout.struct({
  starts: Layout.list(position, Layout.uint16),
  commit: Layout.uint64
})

/**
 * "absent": its holder does not take commits. "none": no member can hold it. "off": the store needs no replica, or
 * `cluster.replicate_store` is false.
 */
const replicaStates = ["current", "catching_up", "copying", "absent", "none", "off"] as const
export type ReplicaState = (typeof replicaStates)[number]

/** What an owner says about its replica. The one with the higher `epoch` and `serial` is the later one. */
export const Status = Layout.struct({
  owner: Layout.text,
  epoch: Layout.uint64,
  serial: Layout.uint64,
  /** "" if there is none. */
  holder: Layout.text,
  state: oneOf(replicaStates, "none"),
  /** The holder has each commit on which an acknowledgement has relied. That can outlast their link. */
  isComplete: Layout.flag,
  /** The member that gets a snapshot, or "". */
  successor: Layout.text
})
export type Status = Layout.Type<typeof Status>

export const Held = Layout.struct({
  owner: Layout.text,
  /** The `StoredMember` in the replica: the owner's last start, and the first one with this store. 0 if unknown. */
  epoch: Layout.uint64,
  since: Layout.uint64,
  /** True while the owner has no stream to its holder. Otherwise `position` and `committedAt` may lag. */
  isExact: Layout.flag,
  position,
  /** By the owner's system clock. */
  committedAt: Layout.float64,
  bytes: Layout.uint64,
  /** Counted while the owner is absent. The queues of groups, bridges and message rules count as sessions. */
  waiting: Layout.transform(
    Layout.list(Layout.struct({ sessions: Layout.uint64, messages: Layout.uint64 }), Layout.uint8),
    ([counts]) => counts,
    (counts) => counts === undefined ? [] : [counts]
  ),
  isSealed: Layout.flag,
  isDamaged: Layout.flag
})
export type Held = Layout.Type<typeof Held>

/** Each member tells all others. */
export const Report = Layout.struct({
  /** Its own status, and the last one of each member to which it has no link. */
  statuses: Layout.list(Status, Layout.uint16),
  held: Layout.list(Held, Layout.uint16),
  /** Why it takes no replicas, for the operator. "" if it takes them. */
  refusal: Layout.text,
  /** The owners should release their replicas, because its disk is full or `cluster.replicate_store` is false. */
  wantsRelease: Layout.flag
})
export type Report = Layout.Type<typeof Report>

export const Offer = Layout.struct({
  stream: Layout.uint32,
  storeVersion: Layout.uint16,
  history,
  /** A replica with this commit or a later one needs no snapshot. */
  backlogAfter: Layout.uint64,
  bytes: Layout.uint64
})
export type Offer = Layout.Type<typeof Offer>

export const Accept = Layout.struct({ stream: Layout.uint32, needsSnapshot: Layout.flag, commit: Layout.uint64 })
export type Accept = Layout.Type<typeof Accept>

/** A piece of a batch follows. The batch that completes a snapshot is the first with a `commit` above 0. */
export const PieceHead = Layout.struct({ stream: Layout.uint32, commit: Layout.uint64, isLast: Layout.flag })

/** Both count the bytes of batches since the start of the stream. */
export const Ack = Layout.struct({ stream: Layout.uint32, received: Layout.uint64, committed: Layout.uint64 })
export type Ack = Layout.Type<typeof Ack>

/** Two members can have a stream in each direction. `reason` is for the operator. */
export const End = Layout.struct({ stream: Layout.uint32, isOfOwner: Layout.flag, reason: Layout.text })

/** The replica with the name `owner` is not needed any more, if it comes from the store that this describes. */
export const Release = Layout.struct({
  owner: Layout.text,
  /** It has no starts if the store does not number its commits. Then `since` decides. */
  history,
  since: Layout.uint64
})
export type Release = Layout.Type<typeof Release>

/** Every link accepts frames of 256 KiB. */
export const pieceBytes = 60 * 1024
