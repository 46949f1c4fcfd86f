// Keeps retained messages equal on all nodes. It is a Replica with topics as its keys, and implements RetainedReplicas
// for the retainer.
// A change from another node does not count as a change of this one.
import type { FoundBy, RetainedReplicas, Retainer } from "../../broker/retain/Retainer.ts"
import { Message } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import { contentWithOwner, messageOf } from "../../store/storedMessage.ts"
import { FrameKind } from "../Bus.ts"
import { Replica, type ReplicaOptions } from "./Replica.ts"
import type { UnroutedValues } from "./UnroutedValues.ts"

/** The kind of the stored timestamps. Each topic has one. */
export const retainedTimeKind = "cluster_retained"

export type LocalRetainer = Pick<Retainer, "get" | "storeAccepted">

export type RetainedReplicaOptions =
  & Omit<ReplicaOptions<Message>, "codec" | "frames" | "get" | "keepTimestamp" | "timestampKind" | "take">
  & { readonly retainer: LocalRetainer; readonly topics: TopicTable }
  & {
    /** True for the message of a removed tenant. */
    readonly isRemoved?: (message: Message) => boolean
    readonly unrouted?: UnroutedValues
  }

export class RetainedReplica extends Replica<Message> implements RetainedReplicas {
  /** The message of another node that is being passed to the retainer. */
  private incoming: Message | undefined
  private purged: Message | undefined
  /**
   * The changes of this tick and of the one before. The retainer applies a change in its own turn. Until then it would
   * return the old message, and a peer would get that with the new timestamp.
   */
  private recent = new Map<string, Message>()
  private earlier = new Map<string, Message>()
  private readonly backdated = new WeakMap<Message, number>()
  private readonly unrouted: UnroutedValues | undefined

  constructor(options: RetainedReplicaOptions) {
    const { retainer, topics } = options
    super({
      ...options,
      frames: {
        delta: FrameKind.RetainedDelta,
        digest: FrameKind.RetainedDigest,
        request: FrameKind.RetainedRequest
      },
      timestampKind: retainedTimeKind,
      keepTimestamp: (key, value) => options.journal.retained.putRecord(retainedTimeKind, key, value),
      get: (topic) => {
        const message = this.recent.get(topic) ?? this.earlier.get(topic) ?? retainer.get(topic)
        return message?.payloadLength === 0 ? undefined : message
      },
      take: (topic, message) => {
        if (message !== null && options.isRemoved?.(message) === true) return false
        this.incoming = message ?? deletion(topic, options.now())
        const taken = retainer.storeAccepted(this.incoming)
        if (taken) options.unrouted?.replicated(this.incoming)
        this.incoming = undefined
        return taken
      },
      codec: {
        write: (to, message, now) => {
          const { expiresAt, owner, packet, publisher, receivedAt, shape } = contentWithOwner(message)
          // No client id contains U+0000.
          to.uint32(shape).text(owner === undefined ? publisher : `${publisher}\0${owner}`).float64(now - receivedAt)
          to.float64(expiresAt === 0 ? Infinity : expiresAt - now).data(packet)
        },
        read: (from, now) => {
          const shape = from.uint32()
          const [publisher = "", owner] = from.text().split("\0")
          const receivedAt = now - from.float64()
          const left = from.float64()
          const expiresAt = left === Infinity ? 0 : Math.max(1, now + left)
          return messageOf({ packet: from.data(), shape, publisher, owner, receivedAt, expiresAt }, topics)
        }
      }
    })
    this.unrouted = options.unrouted
  }

  /**
   * The client may have published a message on a later connection that this node does not know. Its will must not
   * replace that message.
   */
  backdate(will: Message, connectedAt: number): void {
    this.backdated.set(will, connectedAt)
  }

  purges(message: Message, foundBy: FoundBy): void {
    if (foundBy === "this node") this.backdate(message, 0)
    else this.purged = message
  }

  override tick(now: number): void {
    if (this.recent.size + this.earlier.size > 0) [this.earlier, this.recent] = [this.recent, new Map()]
    this.unrouted?.tick(now)
    super.tick(now)
  }

  taken(message: Message): void {
    this.recent.set(message.topic, message)
    if (message === this.incoming) return
    this.unrouted?.routed(message, false)
    // Without its timestamp, this node takes the message of a later tenant, whatever its time is.
    if (message === this.purged) return this.forget(message.topic)
    // The message waits for a turn, so it must not keep the received chunk in memory.
    message.detach()
    this.changed(message.topic, message.payloadLength === 0 ? null : message, this.backdated.get(message))
  }
}

const deletion = (topic: string, now: number): Message =>
  Message.make({ topic, payload: new Uint8Array(0), qos: 0, retain: true, publisher: "", properties: null, now })
