// Adds a mark (mqtt/bridgeMark.ts) to messages that go to other brokers. It uses incoming marks to recognise messages
// that were here before. So messages never loop or arrive twice, however the brokers are connected. Plain code that
// runs only for messages of bridges.
// Invariants: a message gets its number once, so all its copies have the same number. A message that was refused, or
// that the store has lost, is not remembered.
import { randomBytes, randomInt } from "node:crypto"
import type { Counters } from "../metrics/Counters.ts"
import { type Mark, MarkWay, seriesLength } from "../mqtt/bridgeMark.ts"
import type { Message } from "../mqtt/Message.ts"
import type { Marks } from "../router/Router.ts"
import { fnv1a, mixed } from "../router/textHash.ts"
import type { Journal } from "../store/Journal.ts"
import { SeenMessages } from "./SeenMessages.ts"

export interface BridgeMarksParts {
  /**
   * Returns the current and the former names of this broker or cluster. It is called on first use and after `renamed`.
   */
  readonly names: () => { readonly current: string; readonly former: ReadonlyArray<string> }
  readonly journal: Pick<Journal, "committed">
  readonly counters: Pick<Counters, "messages_bridged_repeated_total">
  /** How many messages are remembered. */
  readonly capacity: number
}

/** A message that was accepted, but whose batch is not committed yet. */
interface Uncommitted {
  readonly mark: Mark
  readonly topic: number
  readonly message: Message
  readonly batch: number
}

export class BridgeMarks implements Marks {
  /** The configured bridges set this function. */
  concernsOthers: ((topic: string) => boolean) | null = null
  private readonly parts: BridgeMarksParts
  private readonly series = randomBytes(seriesLength).toString("base64url").slice(0, seriesLength)
  private readonly secret = randomInt(0, 0xffff_ffff)
  private readonly seen: SeenMessages
  /** Oldest first. */
  private uncommitted: Array<Uncommitted> = []
  private number = 0
  /** The way of messages that begin here. */
  private own: MarkWay | undefined = undefined
  /**
   * A way lists the brokers that a message has crossed. This maps each incoming way to the same way with this broker
   * added. Null: the way has crossed this broker already.
   */
  private longer = new WeakMap<MarkWay, MarkWay | null>()

  constructor(parts: BridgeMarksParts) {
    this.parts = parts
    this.seen = new SeenMessages(parts.capacity)
  }

  mark(message: Message): void {
    const way = this.own ??= new MarkWay(this.series, ` ${this.parts.names().current}`)
    message.mark ??= { way, number: ++this.number }
  }

  enter(message: Message, batch: number): boolean {
    const { mark } = message
    if (mark === undefined) return true
    const way = this.longerOf(mark.way)
    if (way === null) return this.repeated()
    if (this.uncommitted.length > 0) this.forgetLost()
    const topic = this.hashOf(message)
    if (!this.seen.add(mark.way.series, mark.number, topic, message.qos)) return this.repeated()
    // Messages with QoS 0 are not stored.
    if (message.qos > 0 && batch > this.parts.journal.committed) {
      this.uncommitted.push({ mark, topic, message, batch })
    }
    mark.way = way
    return true
  }

  enterFromNode(message: Message): boolean {
    const { mark } = message
    // Messages that begin in this cluster have crossed no other broker.
    if (mark === undefined || mark.way.hops < 2) return true
    return this.seen.add(mark.way.series, mark.number, this.hashOf(message), message.qos) || this.repeated()
  }

  get batch(): number {
    return this.uncommitted.at(-1)?.batch ?? 0
  }

  /** The names of this broker may have changed. */
  renamed(): void {
    this.own = undefined
    this.longer = new WeakMap()
  }

  private hashOf({ topic }: Message): number {
    return mixed(fnv1a(topic, this.secret))
  }

  private repeated(): false {
    this.parts.counters.messages_bridged_repeated_total++
    return false
  }

  private longerOf(way: MarkWay): MarkWay | null {
    const known = this.longer.get(way)
    if (known !== undefined) return known
    const { current, former } = this.parts.names()
    const crossed = way.path.split(" ")
    const isHere = [current, ...former].some((name) => crossed.includes(name))
    const longer = isHere ? null : new MarkWay(way.series, `${way.path} ${current}`)
    this.longer.set(way, longer)
    return longer
  }

  /** A withdrawn message must not count as seen, because its publisher will send it again. */
  private forgetLost(): void {
    const { committed } = this.parts.journal
    const { uncommitted } = this
    let done = 0
    for (const { batch, mark, message, topic } of uncommitted) {
      if (batch > committed) break
      if (message.recorded?.withdrawn === true) this.seen.forget(mark.way.series, mark.number, topic)
      done++
    }
    if (done > 0) this.uncommitted = uncommitted.slice(done)
  }
}
