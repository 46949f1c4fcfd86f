// Detects message loops over one bridge that the settings do not show. MQTT 3.1.1 has no marks by which copies are
// recognised (publish/BridgeMarks.ts). So the watch looks for another bridge that brings back the same topic and
// payload again and again. Any client can claim to be a bridge, so this claim only ever costs the client its own
// messages. Its memory is limited. It drops only messages from or to the publisher that closes a loop, and only if an
// equal message has just crossed the bridge.
import { randomInt } from "node:crypto"
import { fnv1a } from "../../../base/std/hash.ts"
import { invariant } from "../../../base/std/invariant.ts"
import { hashPayload } from "../../../mqtt/hashPayload.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { BridgeTopic } from "../settings/bridges.ts"

/** The messages with one topic and payload since a point in time. */
interface Content {
  readonly since: number
  /** How many of them were for the remote broker, and how many came from there. */
  out: number
  in: number
  /** The share of each publisher that is a bridge. */
  copies: Map<string, Copies> | undefined
}

interface Copies {
  count: number
  /** How many of them did not go to the remote broker. */
  dropped: number
  /** How many equal messages of the remote broker did not go to this publisher. */
  withheld: number
}

export interface Loop {
  readonly entry: BridgeTopic
  readonly topic: string
  /** The client or bridge that brings the messages back. */
  readonly publisher: string
}

export interface LoopWatchParts {
  /** True if this publisher is a bridge of this broker, or says that it is one of another broker. */
  readonly isBridge: (publisher: string) => boolean
  readonly onLoop: (loop: Loop) => void
}

/** Limits of the contents that are followed at a time, of the publishers of each, and of publishers with a loop. */
const maxContents = 4_096
const maxPublishers = 8
const maxLoops = 1_000
/** A content is followed for this time. */
const windowMillis = 10_000
/** With fewer returns in this time, a loop does little harm, and two devices may just publish equal messages. */
const maxReturns = 50
/**
 * A loop returns each message many times. This tells it from a remote device that just publishes equal messages, about
 * as often as the local one.
 */
const returnsForEach = 10
export const stoppedMillis = 10 * 60_000

export class LoopWatch {
  private readonly parts: LoopWatchParts
  private readonly secret = randomInt(0, 0xffff_ffff)
  private readonly digest = { high: 0, low: 0 }
  /** By the hash of topic and payload, oldest first. */
  private readonly contents = new Map<number, Content>()
  private sweptAt = 0
  /** The publishers that close a loop, with the time until which their copies are dropped. Oldest first. */
  private readonly looping = new Map<string, number>()
  // Checking one message of each direction in a turn finds a loop soon enough.
  private wentAt = -1
  private cameAt = -1
  /** Until this time the watch checks every message, because some messages have returned. */
  private looksUntil = -1

  constructor(parts: LoopWatchParts) {
    this.parts = parts
  }

  /** A message without a mark comes from the remote broker. `topic` is its topic here. */
  comes(message: Message, topic: string, now: number): void {
    if (now === this.cameAt && now > this.looksUntil) return
    this.cameAt = now
    const content = this.follow(message, topic, now)
    if (content !== undefined) content.in++
  }

  /** A message goes to the remote broker. Returns false if it must be dropped. */
  goes(message: Message, entry: BridgeTopic, now: number): boolean {
    if (now === this.wentAt && now > this.looksUntil) return true
    this.wentAt = now
    const { mark, publisher, topic } = message
    const content = this.follow(message, topic, now)
    if (content === undefined) return true
    content.out++
    // A message that has come with a mark is not going round.
    const copies = (mark?.trail.visits.length ?? 0) < 2 ? this.copiesOf(content, publisher) : undefined
    if (copies === undefined) return true
    const count = ++copies.count
    const ofOthers = content.out - count
    if (ofOthers + content.in > 0) this.looksUntil = Math.max(this.looksUntil, now + windowMillis)
    if (!this.isLooping(publisher, now)) {
      // If messages go round in both directions, those of the remote broker are returns too.
      const originals = content.in >= maxReturns ? Math.max(1, ofOthers) : ofOthers + content.in
      if (originals === 0 || count < Math.max(maxReturns, originals * returnsForEach)) return true
      this.found({ entry, topic, publisher }, now)
    }
    // Each message of another publisher returns once. A message whose start the watch has missed gets some rounds.
    if (copies.dropped >= ofOthers + content.in && count % maxReturns !== 0) return true
    copies.dropped++
    return false
  }

  /** A message of the remote is about to reach this subscriber. Returns true if the subscriber would send it round. */
  withholds(message: Message, subscriber: string, now: number): boolean {
    if (!this.isLooping(subscriber, now)) return false
    const copies = this.follow(message, message.topic, now)?.copies?.get(subscriber)
    if (copies === undefined || copies.withheld >= copies.count) return false
    copies.withheld++
    return true
  }

  private isLooping(publisher: string, now: number): boolean {
    return now < (this.looping.get(publisher) ?? 0)
  }

  private found(loop: Loop, now: number): void {
    const { looping } = this
    looping.delete(loop.publisher)
    for (const [publisher, until] of looping) {
      if (until > now && looping.size < maxLoops) break
      looping.delete(publisher)
    }
    looping.set(loop.publisher, this.looksUntil = now + stoppedMillis)
    invariant(looping.size <= maxLoops, "the publishers with a loop are limited")
    this.parts.onLoop(loop)
  }

  private copiesOf(content: Content, publisher: string): Copies | undefined {
    const known = content.copies?.get(publisher)
    if (known !== undefined || content.copies?.size === maxPublishers || !this.parts.isBridge(publisher)) return known
    const copies = { count: 0, dropped: 0, withheld: 0 }
    ;(content.copies ??= new Map()).set(publisher, copies)
    return copies
  }

  /** Returns undefined if there is no room for another content. */
  private follow(message: Message, topic: string, now: number): Content | undefined {
    const { contents, digest, secret } = this
    if (now - this.sweptAt >= windowMillis / 10) this.sweep(now)
    hashPayload(message, fnv1a(topic, secret), secret, digest)
    const key = digest.high * 2 ** 21 + (digest.low >>> 11)
    let content = contents.get(key)
    if (content === undefined && contents.size < maxContents) {
      contents.set(key, content = { since: now, out: 0, in: 0, copies: undefined })
    }
    return content
  }

  private sweep(now: number): void {
    this.sweptAt = now
    for (const [key, { since }] of this.contents) {
      if (now - since < windowMillis) return
      this.contents.delete(key)
    }
  }
}
