// The messages that one node sends to another, in runs. A run has PUBLISH packets of one publisher that arrived
// directly after each other, with unchanged bytes. An Entry is a run with QoS 1 or 2. It has a position in the stream,
// and it is acknowledged and repeated as a whole. Plain data, owned by a PeerStream. Invariant: the packets of a run
// are neighbours in its buffer, and only the last run of a stream grows, before it is sent.
import { Buffer } from "node:buffer"
import { type Forward, RouteLevel, type Slack } from "../../broker/router/RemoteRoutes.ts"
import { messageOwner, noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import type { Attempts } from "../../mqtt/Attempts.ts"
import { type Message, type Origin, originWithAttempts } from "../../mqtt/Message.ts"
import { Shape } from "../../mqtt/publishLayout.ts"
import { contentOf } from "../../store/storedMessage.ts"

/** The subscribers that get a message on the peer. */
export interface Target {
  /** All matching subscriptions, except for shared ones. */
  readonly routes: boolean
  /** The keys of shared groups. One member of each group on the peer gets the message. */
  readonly groups: ReadonlyArray<string>
  /** How many nodes have passed the message on to another node; 0 for the publisher's node. */
  readonly hops: number
}

export const noGroupKeys: ReadonlyArray<string> = []
export const toRoutes: Target = { routes: true, groups: noGroupKeys, hops: 0 }
/** A message with this many hops goes to the queue of its group. Messages from another node's queue have them at once. */
export const maxHops = 3
/** These numbers mark a message that the members on its last node do not accept (`Search`). */
export const searchHops = { running: 4, awaited: 5, over: 6 } as const

/**
 * A gap key may stand where a target has the key of a shared group. It selects the sessions that have this gap
 * (SessionGaps.ts).
 */
export const isGapKey = (key: string): boolean => key.startsWith("$gap/")

export const isForGroups = ({ groups: [key] }: Target): boolean => key !== undefined && !isGapKey(key)

/**
 * Position in the stream from one node to another. `epoch` identifies one start of the sender. `sequence` counts the
 * messages that the sender has published and kept. A message for several nodes has the same position in each stream, so
 * a stream may skip numbers.
 */
export interface Position {
  readonly epoch: number
  readonly sequence: number
}

export const nowhere: Position = { epoch: 0, sequence: 0 }

export const isAfter = (one: Position, other: Position): boolean =>
  one.epoch > other.epoch || (one.epoch === other.epoch && one.sequence > other.sequence)

/**
 * A copy for a gap may need a new position in its stream. Then the last key of its target records the former position:
 * the epoch, and the distance to the former sequence.
 */
const movedKey = "$gap/from "

/** The key for a copy that now has this sequence. */
export const formerPositionKey = (former: Position, sequence: number): string =>
  `${movedKey}${former.epoch} ${former.sequence - sequence}`

/** The position that a copy for a gap had when it was published. */
export const originalPosition = (keys: ReadonlyArray<string>, position: Position): Position => {
  const key = keys[keys.length - 1]
  if (key?.startsWith(movedKey) !== true) return position
  const [, epoch, distance] = key.split(" ")
  return { epoch: Number(epoch), sequence: position.sequence + Number(distance) }
}

/** The largest size of a run. */
const maxRunBytes = 32 * 1024
/**
 * A packet has a run of its own if it has a topic alias, an expiry or a bridge mark. An alias ends with its connection,
 * each node writes a new expiry, and a mark is written among the properties.
 */
const alone = Shape.TopicAlias | Shape.Expiry

export class Run {
  buffer: Buffer
  start: number
  end: number
  count = 1
  /** The shape of each packet, without the flags in its first byte. */
  readonly shape: number
  readonly publisher: string
  readonly attempts: Attempts | undefined
  readonly eventId: string | undefined
  /** Set only if the run has a birth of Sparkplug B, for which the peer charges this owner. */
  birthOwner: Owner
  readonly receivedAt: number
  readonly expiresAt: number
  target: Target

  constructor(message: Message, target: Target) {
    const { expiresAt, mark, publisher, receivedAt, shape } = message
    this.publisher = publisher
    this.attempts = message.attempts
    this.eventId = message.eventId
    this.birthOwner = message.topicName.isBirth ? messageOwner(message) : noOwner
    this.receivedAt = receivedAt
    this.expiresAt = expiresAt
    this.target = target
    if ((shape & Shape.TopicAlias) === 0 && mark === undefined) {
      this.shape = shape & (Shape.Version5 | Shape.Expiry)
      this.buffer = message.buffer
      this.start = message.start
      this.end = message.end
    } else {
      const { packet, shape: written } = contentOf(message)
      this.shape = written & (Shape.Version5 | Shape.Expiry)
      this.buffer = Buffer.from(packet.buffer, packet.byteOffset, packet.byteLength)
      this.start = 0
      this.end = packet.length
    }
  }

  get origin(): Origin {
    return originWithAttempts(this.publisher, this.attempts)
  }

  get size(): number {
    return this.end - this.start
  }

  /** Appends the message if its bytes directly follow those of the last message. Otherwise returns false. */
  extend(message: Message, target: Target): boolean {
    if (
      message.start !== this.end || message.buffer !== this.buffer || target !== this.target ||
      (message.shape & (alone | Shape.Version5)) !== this.shape || message.receivedAt !== this.receivedAt ||
      message.publisher !== this.publisher || message.end - this.start > maxRunBytes || message.mark !== undefined ||
      message.attempts !== this.attempts || message.eventId !== this.eventId
    ) return false
    if (message.topicName.isBirth) this.birthOwner = messageOwner(message)
    this.end = message.end
    this.count++
    return true
  }

  /** Copies the bytes out of a much larger chunk, before they are kept for long. */
  detach(): void {
    const { size } = this
    if (this.buffer.length <= 4096 || size * 2 >= this.buffer.length) return
    const own = Buffer.allocUnsafeSlow(size)
    this.buffer.copy(own, 0, this.start, this.end)
    this.buffer = own
    this.start = 0
    this.end = size
  }
}

/** A message with QoS 1 or 2 for one peer. */
export interface PeerMessage {
  readonly message: Message
  /** The subscribers that get it on the peer. */
  readonly target: Target
  readonly level: RouteLevel
  /** The position of the message in the streams of all peers. */
  readonly sequence: number
  /** The numbers of all nodes that get the message because they have a matching filter; undefined: not known. */
  readonly recipients: ReadonlyArray<number> | undefined
  /** Set if the publisher already waits for another peer. Null: it waits for none. */
  readonly forward: Forward | null
  /** The message is first stored with the other changes of its publisher's turn. Then it is sent to the peer. */
  readonly storeFirst: boolean
  readonly slack?: Slack
}

/** The memory of an entry without its bytes. */
const entryBytes = 200

export class Entry extends Run implements Position {
  epoch: number
  sequence: number
  /** The first message of the run. */
  readonly message: Message
  /** The numbers of the nodes that got the message when it was published; undefined: not known. */
  readonly recipients: ReadonlyArray<number> | undefined
  readonly level: RouteLevel
  /** When the entry was queued, in ms. */
  readonly at: number
  /** Null if no publisher waits, or none waits any more. */
  forward: Forward | null
  /** The batch of the journal that has the entry; 0: it is in memory only; -1: it was on disk at the start. */
  storedIn = 0
  /** True once the entry is acknowledged or dropped. */
  isGone = false
  /** True while the peer is asked to take the entry ahead of its turn (Overtaking.ts). */
  isOffered = false
  /** The `Slack` of the message, which the peer's commit may use. */
  slackMillis = 0
  delayMillis = 0
  /** The hybrid clock when the entry was stored, or its publisher released (BacklogMerge.ts). 0: neither has happened. */
  stamp = 0

  constructor(
    position: Position,
    message: Message,
    target: Target,
    level: RouteLevel,
    at: number,
    forward: Forward | null,
    recipients: ReadonlyArray<number> | undefined
  ) {
    super(message, target)
    this.epoch = position.epoch
    this.sequence = position.sequence
    this.message = message
    this.level = level
    this.at = at
    this.forward = forward
    this.recipients = recipients
  }

  /** As `extend`, but only for the next position, and only if the message goes to the same nodes. */
  follows(message: Message, target: Target, sequence: number, recipients: ReadonlyArray<number> | undefined): boolean {
    return sequence === this.sequence + this.count && recipients === this.recipients && this.extend(message, target)
  }

  /** Changes the position of an entry that was copied to fill a gap. */
  moveTo({ epoch, sequence }: Position): void {
    const key = formerPositionKey(this, sequence)
    this.target = { ...this.target, groups: [...this.target.groups, key] }
    this.epoch = epoch
    this.sequence = sequence
  }

  /** The entry is kept for the peer while the peer is down. */
  get isOwed(): boolean {
    return this.level === RouteLevel.Durable && !this.isGone
  }

  get isStored(): boolean {
    return this.storedIn !== 0
  }

  get bytes(): number {
    return this.size + entryBytes
  }
}
