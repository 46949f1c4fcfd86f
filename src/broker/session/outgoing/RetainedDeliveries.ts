// The retained messages that one session has to send: those of new subscriptions (replays), and then the last values
// that its client has missed (LastValues.ts). They are read from the tree as the client takes them. Plain state of one
// Outgoing.
// Invariants: there is at most one replay for each topic filter. A live message does not pass the older retained message
// of its topic, as long as the replays have sent fewer than `rememberedTopics` messages.
import { Message } from "../../../mqtt/Message.ts"
import type { RetainedReading } from "../../retain/RetainedTree.ts"
import type { Retainer } from "../../retain/Retainer.ts"
import type { Route } from "../../router/Route.ts"

/** Limit of messages that one session sends in one turn, so that a large replay does not delay other clients. */
const replayPerTurn = 512
/** Limit of tree nodes that one turn searches, so that a filter with few matches does not block the event loop. */
const stepsPerTurn = 2_000
/** Limit of the sent topics that a session remembers for its replays, and of those for its last values. */
export const rememberedTopics = 16_384

/** The parts of an Outgoing that send retained messages. */
export interface DrawingParts {
  /** True if the next message of this route could go at once. */
  readonly mayDraw: (route: Route) => boolean
  /** True while the access rules deny the subscription. */
  readonly isPaused: (route: Route) => boolean
  readonly postpones: (message: Message, route: Route) => boolean
  readonly send: (message: Message, route: Route) => void
}

export interface Replay {
  /** Null until the client has its SUBACK. */
  cursor: RetainedReading | null
  readonly route: Route
  /** Returns the retained message of one topic if the replay has it. Without it, live messages may pass the replay. */
  readonly find?: (topic: string) => Message | undefined
  readonly done?: (replay: Replay) => void
  /** This message had to wait. If a newer one replaces it meanwhile, the subscription delivers that. */
  postponed?: Pick<Message, "payloadLength" | "receivedAt" | "sequence" | "topic"> | undefined
  /** The topics that need not be sent any more. */
  passed?: Set<string>
  /** The topics that were sent. They join `passed` only when a live message comes, which is rare. */
  drawn?: Array<string>
  hasSentQos0?: boolean
  /** True if a connection has broken after it got messages with QoS 0. */
  isCut?: boolean
}

/** The search for missed values. LastValues.ts implements it. */
export interface MissedValues {
  /** Returns the messages of the next subscription, or undefined if there is none for now. */
  next(): Replay | undefined
  readonly isDone: boolean
  sent(message: Message): void
}

export class RetainedDeliveries {
  missed: MissedValues | null = null
  private readonly clientId: string
  private readonly retainer: Retainer
  private readonly byFilter = new Map<string, Replay>()
  /** The subscription whose missed values are being sent. */
  private catchingUp: Replay | undefined = undefined
  private remembered = 0

  constructor(clientId: string, retainer: Retainer) {
    this.clientId = clientId
    this.retainer = retainer
  }

  get isIdle(): boolean {
    return this.byFilter.size === 0 && this.missed === null
  }

  add(cursor: RetainedReading, route: Route): void {
    this.begin({ cursor, route })
  }

  begin(replay: Replay): void {
    this.remove(replay.route.topicFilter)
    this.byFilter.set(replay.route.topicFilter, replay)
  }

  replayOf(topicFilter: string): Replay | undefined {
    return this.byFilter.get(topicFilter)
  }

  stop(topicFilter: string): void {
    this.remove(topicFilter)
    if (this.catchingUp?.route.topicFilter === topicFilter) this.catchingUp = undefined
  }

  private remove(topicFilter: string): void {
    const replay = this.byFilter.get(topicFilter)
    this.remembered -= (replay?.passed?.size ?? 0) + (replay?.drawn?.length ?? 0)
    this.byFilter.delete(topicFilter)
  }

  /** Replays continue on the next connection, and the search for missed values begins again. */
  detach(mayHaveLost: boolean): void {
    this.missed = null
    this.catchingUp = undefined
    if (mayHaveLost) { for (const replay of this.byFilter.values()) replay.isCut = replay.hasSentQos0 === true }
  }

  // --- live messages -----------------------------------------------------------------------------------------------

  /** Returns the retained message that has to be sent before this live one. A live one with RETAIN replaces it. */
  before({ retain, topic }: Message, route: Route): Message | undefined {
    const replay = this.remembered < rememberedTopics ? this.byFilter.get(route.topicFilter) : undefined
    if (replay?.find === undefined) return undefined
    this.passDrawn(replay)
    if (replay.passed?.has(topic) === true) return undefined
    if (!retain) return replay.find(topic)
    // The cursor would return this message again, perhaps after later ones.
    if (replay.cursor === null && replay.find(topic) === undefined) this.pass(replay, topic)
    return undefined
  }

  /** Takes a result of `before`. Returns false if the message has to wait. */
  sendEarly(message: Message, { topicFilter }: Route, parts: DrawingParts): boolean {
    const replay = this.byFilter.get(topicFilter)
    if (replay === undefined || !parts.mayDraw(replay.route) || !this.send(replay, message, parts)) return false
    this.passDrawn(replay)
    return true
  }

  sent(message: Message): void {
    if (message.retain) this.missed?.sent(message)
  }

  // --- retained messages -------------------------------------------------------------------------------------------

  /** Sends messages as long as the next one could go at once. Returns true if there is more for the next turn. */
  pump(parts: DrawingParts): boolean {
    const turn = { budget: replayPerTurn }
    for (const [topicFilter, replay] of this.byFilter) {
      if (replay.cursor === null || parts.isPaused(replay.route)) continue
      const result = this.draw(replay, replay.cursor, parts, turn)
      if (result !== "done") return result === "more"
      this.remove(topicFilter)
      replay.done?.(replay)
    }
    while (this.missed !== null) {
      const replay = this.catchingUp ??= this.missed.next()
      if (replay === undefined || replay.cursor === null) break
      // A denied subscription must not hold up the values of the others.
      const result = parts.isPaused(replay.route) ? "done" : this.draw(replay, replay.cursor, parts, turn)
      if (result !== "done") return result === "more"
      this.catchingUp = undefined
    }
    if (this.missed?.isDone === true) this.missed = null
    return false
  }

  private draw(replay: Replay, cursor: RetainedReading, parts: DrawingParts, turn: { budget: number }) {
    for (;;) {
      if (!parts.mayDraw(replay.route)) return "waits"
      if (turn.budget-- <= 0) return "more"
      const message = this.takePostponed(replay) ?? cursor.next(stepsPerTurn)
      if (message === undefined) return cursor.done ? "done" : "more"
      if (replay.passed?.has(message.topic) === true || this.send(replay, message, parts)) continue
      const { payloadLength, receivedAt, sequence, topic } = message
      replay.postponed = { payloadLength, receivedAt, sequence, topic }
      return "waits"
    }
  }

  private send(replay: Replay, message: Message, parts: DrawingParts): boolean {
    const { route } = replay
    const isOwn = route.noLocal && message.publisher === this.clientId // [MQTT5-3.8.3-3]
    if (!isOwn && parts.postpones(message, route)) return false
    if (replay.find !== undefined && this.remembered < rememberedTopics) {
      this.remembered++
      ;(replay.drawn ??= []).push(message.topic)
    }
    if (isOwn) return true
    replay.hasSentQos0 ||= message.qos === 0 || route.qos === 0
    parts.send(message, route)
    return true
  }

  private passDrawn(replay: Replay): void {
    for (const topic of replay.drawn?.splice(0) ?? []) {
      this.remembered--
      this.pass(replay, topic)
    }
  }

  private pass(replay: Replay, topic: string): void {
    replay.passed ??= new Set()
    if (!replay.passed.has(topic)) this.remembered++
    replay.passed.add(topic)
  }

  private takePostponed(replay: Replay): Message | undefined {
    const { postponed } = replay
    if (postponed === undefined) return undefined
    replay.postponed = undefined
    const message = this.retainer.cursor(postponed.topic).next()
    if (postponed.payloadLength === 0 && message === undefined) return deletionOf(postponed.topic, postponed.receivedAt)
    return message?.sequence === postponed.sequence ? message : undefined
  }
}

/** The message that deletes the retained value of a topic. */
export const deletionOf = (topic: string, now: number): Message =>
  Message.make({ topic, payload: "", qos: 1, retain: true, publisher: "", properties: null, now })
