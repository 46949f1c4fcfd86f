// Remembers which retained values the remote broker has, for topics that this broker changes too. MQTT has no
// timestamps. So this memory is the only way to tell an old value, which the remote broker repeats after a SUBSCRIBE,
// from a newer one. Plain state of one Bridge, which its connections share.
import { fnv1a } from "../../../base/std/hash.ts"
import type { BridgeRegister } from "../../../broker/session/bridges/BridgeRegister.ts"
import { hashPayload } from "../../../mqtt/hashPayload.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { Crossings } from "./Crossings.ts"

/** Limit of the topics in each table. The remote value of a further topic counts as unknown. */
export const maxTopics = 100_000
/** Limit of the values of one topic that were sent and are not confirmed. */
const maxCandidates = 16
/** Stands for any value among the candidates. */
const unknown = -1

const digest = { high: 0, low: 0 }

/** Never negative. It is stored, so it must not change. */
export const digestOf = (message: Message): number => {
  hashPayload(message, 0, 0, digest)
  return (digest.high >>> 0) * 2 ** 21 + (digest.low >>> 11)
}

/** A topic may be too long for the key of a record. */
const keyOf = (topic: string): string => `${fnv1a(topic)} ${fnv1a(topic, topic.length)}`

export class RemoteValues {
  readonly crossings: Crossings
  /** For each topic that goes both ways: the digest of its last known value, and those of the values sent since. */
  private readonly candidates = new Map<string, Array<number>>()
  /** The topics with values that were sent and are not confirmed, and the serial number of the last one. */
  private readonly unconfirmed = new Map<string, number>()
  private serial = 0
  private readonly bridge: string
  private readonly register: BridgeRegister

  constructor(bridge: string, register: BridgeRegister) {
    this.bridge = bridge
    this.register = register
    this.crossings = new Crossings(bridge, register)
  }

  // --- topics that go both ways ------------------------------------------------------------------------------------

  /** "known": the remote broker had this value, or has got it from here. "new": it has been published there since. */
  judge(topic: string, value: number): "known" | "new" | "unknown" {
    const candidates = this.candidates.get(topic) ?? [unknown]
    return candidates.includes(value) ? "known" : candidates[0] === unknown ? "unknown" : "new"
  }

  /** True if a value of this topic was sent, and the remote broker may not have read it yet. */
  isUnconfirmed(topic: string): boolean {
    return this.unconfirmed.has(topic)
  }

  received(topic: string, value: number): void {
    if (this.hasRoomFor(topic)) this.candidates.set(topic, [value])
  }

  sent(topic: string, value: number): void {
    if (!this.hasRoomFor(topic)) return
    const candidates = this.candidates.get(topic) ?? [unknown]
    if (candidates.push(value) > maxCandidates) candidates.splice(0, 2, unknown)
    this.candidates.set(topic, candidates)
    this.unconfirmed.set(topic, ++this.serial)
  }

  /** Call the result when the remote broker has read what was sent so far. */
  checkpoint(): () => void {
    const { serial } = this
    return () => {
      for (const [topic, last] of this.unconfirmed) {
        if (last > serial) continue
        this.candidates.set(topic, this.candidates.get(topic)?.slice(-1) ?? [unknown])
        this.unconfirmed.delete(topic)
      }
    }
  }

  /** The bridge has connected to another broker. */
  forget(): void {
    this.candidates.clear()
    this.unconfirmed.clear()
    this.crossings.clear()
  }

  private hasRoomFor(topic: string): boolean {
    return this.candidates.size < maxTopics || this.candidates.has(topic)
  }

  // --- topics that only come in ------------------------------------------------------------------------------------
  // Local changes of such topics are rare, as when a client deletes a retained command that it has executed. So the
  // register keeps the value that was replaced, and it is known after a restart and on all nodes.

  /** A local message replaces this message of the remote broker. */
  replace(message: Message): void {
    this.register.setReplaced(this.bridge, keyOf(message.topic), digestOf(message))
  }

  wasReplaced(topic: string, value: number): boolean {
    return this.register.replacedOf(this.bridge, keyOf(topic)) === value
  }

  /** The remote broker has set the topic again. */
  restore(topic: string): void {
    this.register.setReplaced(this.bridge, keyOf(topic), undefined)
  }
}
