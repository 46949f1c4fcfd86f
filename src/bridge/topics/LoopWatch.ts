// Detects message loops over one bridge that the settings do not show. Older brokers on the way may remove the marks by
// which copies are recognised (publish/BridgeMarks.ts). The entry of `topics` that carries such a loop is stopped for a
// while.
// Invariants: its memory is small and does not grow. An entry is stopped only if the same topic and payload keep
// returning from the peer within a short time, each time after they were sent there.
import type { BridgeTopic } from "../../config/Settings.ts"
import type { Message } from "../../mqtt/Message.ts"

/** Messages with the same topic and payload. */
interface Content {
  readonly topic: string
  readonly hash: number
  readonly since: number
  /** True if a client of this broker published the first of these messages. */
  readonly isOurs: boolean
  /** How often clients of this broker have published this content. The count starts at 1. */
  published: number
  /** A copy has gone to the peer, and none has come from there since. */
  isAway: boolean
  returns: number
}

/**
 * With "everything", the entry carries no messages. With "copies", it carries those of clients, but none that came over
 * another bridge.
 */
export type Stopped = "everything" | "copies"

export interface Loop {
  readonly entry: BridgeTopic
  readonly topic: string
  readonly stopped: Stopped
}

export interface LoopWatchParts {
  /** Whether this client is a bridge, of this broker or of another one. */
  readonly isBridge: (clientId: string) => boolean
  readonly onLoop: (loop: Loop) => void
}

/** The number of contents that are followed at a time. Each keeps its place for `windowMillis`. */
const places = 64
const windowMillis = 10_000
/** With fewer returns in this time, a loop does little harm, and two devices may just publish equal messages. */
const mostReturns = 50
/**
 * A loop returns each message many times. This tells it from a remote device that just publishes equal messages, about
 * as often as the local one.
 */
const returnsForEach = 10
export const stoppedMillis = 10 * 60_000

export class LoopWatch {
  private readonly parts: LoopWatchParts
  private readonly contents = new Array<Content | undefined>(places).fill(undefined)
  private readonly stopped = new Map<BridgeTopic, { readonly until: number; readonly what: Stopped }>()
  private lookedAt = 0
  /** Until this time the watch checks every outgoing message, because some messages have returned. */
  private looksUntil = 0

  constructor(parts: LoopWatchParts) {
    this.parts = parts
  }

  /** A message without a mark comes from the peer. `topic` is its topic here. Returns false if it must be dropped. */
  comes(message: Message, topic: string, entry: BridgeTopic, now: number): boolean {
    const hash = hashOf(message)
    const known = this.find(hash, topic, now)
    if (known === undefined) this.follow({ topic, hash, since: now, isOurs: false })
    else if (known.isAway) {
      known.isAway = false
      this.returned(known, entry, now)
    }
    return this.whatIsStopped(entry, now) !== "everything"
  }

  /** A message goes to the peer. Returns false if it must be dropped. */
  goes(message: Message, entry: BridgeTopic, now: number): boolean {
    const stopped = this.whatIsStopped(entry, now)
    if (stopped !== undefined) return stopped === "copies" && !this.parts.isBridge(message.publisher)
    // Checking one message in each turn finds a loop soon enough.
    if (now === this.lookedAt && now > this.looksUntil) return true
    this.lookedAt = now
    const { topic } = message
    const hash = hashOf(message)
    const isCopy = this.parts.isBridge(message.publisher)
    const known = this.find(hash, topic, now)
    if (known === undefined) this.follow({ topic, hash, since: now, isOurs: !isCopy })
    else if (!isCopy) known.published++
    else if (known.isOurs) return !this.returned(known, entry, now)
    else known.isAway = true
    return true
  }

  private whatIsStopped(entry: BridgeTopic, now: number): Stopped | undefined {
    if (this.stopped.size === 0) return undefined
    const found = this.stopped.get(entry)
    if (found === undefined || now < found.until) return found?.what
    this.stopped.delete(entry)
    return undefined
  }

  private find(hash: number, topic: string, now: number): Content | undefined {
    const known = this.contents[hash & (places - 1)]
    return known?.hash === hash && known.topic === topic && now - known.since <= windowMillis ? known : undefined
  }

  /** Starts to follow this content. It replaces an older one. */
  private follow(content: Pick<Content, "hash" | "isOurs" | "since" | "topic">): void {
    const place = content.hash & (places - 1)
    const known = this.contents[place]
    if (known !== undefined && content.since - known.since <= windowMillis) return
    this.contents[place] = { ...content, published: 1, isAway: false, returns: 0 }
  }

  /** Returns true if the content has now returned too often. */
  private returned(known: Content, entry: BridgeTopic, now: number): boolean {
    known.returns++
    this.looksUntil = now + windowMillis
    if (known.returns < Math.max(mostReturns, known.isOurs ? known.published * returnsForEach : 0)) return false
    this.contents.fill(undefined)
    const stopped = entry.direction === "out" ? "copies" : "everything"
    this.stopped.set(entry, { until: now + stoppedMillis, what: stopped })
    this.parts.onLoop({ entry, topic: known.topic, stopped })
    return true
  }
}

const samples = 8

/** Hashes the length and a few bytes of the payload, so long payloads cost no more than short ones. */
const hashOf = ({ buffer, end, payloadLength }: Message): number => {
  const start = end - payloadLength
  let h = payloadLength
  if (payloadLength < 4 * samples) {
    for (let at = start; at < end; at++) h = Math.imul(h ^ (buffer[at] ?? 0), 0x0100_0193)
  } else {
    const step = Math.floor((payloadLength - 4) / (samples - 1))
    for (let sample = 0, at = start; sample < samples; sample++, at += step) {
      h = Math.imul(h ^ buffer.readInt32LE(at), 0x9e37_79b1)
      h ^= h >>> 15
    }
  }
  return h ^ h >>> 16
}
