// Makes the retained messages of both brokers agree after a bridge has connected. The queues alone do not: a message
// with QoS 0 gets lost in a link that is dead unnoticed, and a remote broker may lose its session or its store. Plain
// state of one RemoteConnection, called in its turn.
//
// Inwards, the bridge takes the backlog of the remote broker, and subscribes again, which replays its retained
// messages. Of these, it lets in only the news. Outwards, the session sends its backlog and its last values, like that
// of any client. If the remote broker has lost its session, the bridge then asks which values it lacks, and sends those.
//
// MQTT marks neither the end of a backlog nor that of a replay. So the bridge works in rounds of PINGREQ and PINGRESP.
// The response proves that the remote broker has read all earlier packets, and a round without a message shows that it
// has nothing left to send.
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import type { BridgeSession } from "../../../broker/session/bridges/BridgeSession.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { RemoteCapabilities } from "../remoteLogin.ts"
import type { RemoteOffer, RemoteSubscriptions } from "../RemoteSubscriptions.ts"
import type { RemoteLimits } from "../settings/remoteLimits.ts"
import { type Mapped, sharePrefix, type TopicMappings } from "../topics/TopicMappings.ts"
import { anew } from "./Crossings.ts"
import { digestOf, maxTopics, type RemoteValues } from "./RemoteValues.ts"

export interface CatchUpParts {
  readonly core: Parts<"scheduler" | "wheel">
  readonly address: string
  readonly mappings: TopicMappings
  readonly values: RemoteValues
  readonly capabilities: RemoteCapabilities
  readonly remoteLimits: RemoteLimits
  /** The filters of this connection at the remote broker. */
  readonly filters: ReadonlyMap<string, unknown>
  /** The topic at the remote broker on which the connection itself publishes its status. */
  readonly statusTopic: string
  /** False if this broker keeps no retained messages. */
  readonly takesRetain: boolean
  /** Publishes a message in this broker. */
  readonly publishHere: (message: Message) => void
}

export interface CatchUpLink {
  readonly session: BridgeSession
  readonly subscriptions: RemoteSubscriptions
  readonly offer: RemoteOffer
  send(packets: Iterable<Uint8Array>): void
  ping(): void
  /** True if the remote broker may be waiting for an acknowledgement, so that its silence means nothing. */
  holdsAcks(): boolean
  wake(): void
}

interface Round {
  /** The number of its PINGREQ on this connection. */
  readonly ping: number
  isQuiet: boolean
  /** Set if the session had sent all that it owes. */
  readonly confirm: (() => void) | undefined
}

/** The pause before a round, in ms. Some brokers begin a replay only a moment after their SUBACK. */
const pauseMillis = 250
/** The shortest time between two rounds that only confirm changes, in ms. */
const confirmMillis = 5_000
/** A busy link has no quiet round. There, a step ends after this time without a further retained topic, in ms. */
const patienceMillis = 10_000
/** Limits of the topics in one question, and of the retained messages that one turn looks at. */
const topicsPerQuestion = 500
const stepsPerTurn = 2_000

export class CatchUp implements Timed {
  private readonly parts: CatchUpParts
  private readonly link: CatchUpLink
  private inwards: "backlog" | "replay" | "done"
  private outwards: "backlog" | "asking" | "sending" | "confirming" | "done" = "backlog"
  private readonly isSessionLost: boolean
  private readonly isNewRemote: boolean
  /** Local retained messages from this time on were not confirmed when the connection began. */
  private readonly since: number
  /** The local topics that have come in the replay, and those of them whose replayed message was held back. */
  private readonly replayed = new Set<string>()
  private readonly heldBack = new Set<string>()
  /** The local topics that the remote broker has named in its responses to questions. */
  private readonly present = new Set<string>()
  /** The time of the last retained message of each topic that has left with the backlog. */
  private readonly sent = new Map<string, number>()
  /** The local values that old ones of the remote broker have replaced in this turn, by topic. */
  private readonly displaced = new Map<string, Message>()
  private toAsk: Iterator<string | undefined> | undefined
  /** The remote topics of the open question. */
  private question: ReadonlyArray<string> = []
  private isFirstQuestion = true
  /** True if the replay was requested after our own changes had left, so that its values are the later ones. */
  private hasSentFirst = false
  /** True if the next round should come soon. */
  private isUrgent = false
  private round: Round | undefined
  private pings = 0
  private responses = 0
  private roundEndedAt: number
  private progressAt: number
  private timer: Timer<Timed> | undefined

  /** `isReplaying`: the connection has just subscribed to all its filters, in a way that brings retained messages. */
  constructor(parts: CatchUpParts, link: CatchUpLink, isReplaying: boolean) {
    this.parts = parts
    this.link = link
    const { address, capabilities, core: { scheduler: { now } }, filters, remoteLimits, values } = parts
    const { offer, session: { confirmed } } = link
    if (confirmed.begin(address, !offer.sessionPresent || capabilities.mayHaveNewSession, now)) values.forget()
    if (filters.size > 0) values.crossings.begin()
    this.isSessionLost = confirmed.isSessionLost
    this.isNewRemote = confirmed.isNewRemote
    this.since = confirmed.since
    // Without a replay, a live message would be held back in the place of the replayed one. Cloud services that limit
    // the filters do not replay for each of them.
    const compares = filters.size > 0 && parts.takesRetain && remoteLimits.maxFilters === Infinity
    this.inwards = !compares ? "done" : isReplaying ? "replay" : "backlog"
    this.roundEndedAt = this.progressAt = now
  }

  close(): void {
    const { scheduler, wheel } = this.parts.core
    if (this.timer !== undefined) wheel.cancel(this.timer)
    this.restoreDisplaced()
    this.link.session.stopResending()
    this.link.session.confirmed.save(scheduler.now)
  }

  // --- messages ----------------------------------------------------------------------------------------------------

  /** A retained message leaves. */
  onSent(message: Message): void {
    const { topic } = message
    const { mappings, values } = this.parts
    if (this.outwards !== "done" && this.sent.size < maxTopics) this.sent.set(topic, message.receivedAt)
    if (this.timer?.active !== true) this.wakeAt(this.nextRoundAt)
    if (!mappings.isTwoWay(topic)) return
    const value = digestOf(message)
    values.sent(topic, value)
    const current = values.crossings.has(topic) ? undefined : this.link.session.retainedOn(topic)
    if (current !== undefined && this.isTheirs(current) && digestOf(current) !== value) this.cross(current)
    // A value that comes after the PINGRESP is newer than this one. So an early PINGREQ leaves few cases in doubt.
    if (!this.isUrgent) this.hurry()
  }

  /** Called first for each message of the remote broker. Returns true if it only responds to a question. */
  takesResponse({ retain, topic }: Message): boolean {
    if (this.round !== undefined) this.round.isQuiet = false
    const { capabilities: { askedTopics }, core } = this.parts
    const here = askedTopics.size === 0 ? undefined : askedTopics.get(topic)
    if (here === undefined) return false
    if (retain && this.outwards === "asking" && !this.present.has(here)) {
      this.present.add(here)
      this.progressAt = core.scheduler.now
    }
    return true
  }

  /**
   * Takes a retained message of the remote broker under its local topic. Returns false if it is a replayed one that
   * brings no news.
   */
  admits(message: Message, { entry, topic }: Mapped): boolean {
    const { mappings, values } = this.parts
    const isTwoWay = mappings.isTwoWay(topic)
    const isInReplay = this.inwards === "replay" && !sharePrefix.test(entry.remotePrefix)
    if (!isTwoWay && !isInReplay) {
      values.restore(topic)
      return true
    }
    const current = this.link.session.retainedOn(topic)
    const value = digestOf(message)
    const isSame = current !== undefined && digestOf(current) === value
    const verdict = isTwoWay ? values.judge(topic, value) : values.wasReplaced(topic, value) ? "known" : "new"
    const ours = isTwoWay && !isSame && current !== undefined && this.mayBeOnItsWay(current) ? current : undefined
    // After a restart, the bridge knows only that the remote broker has not confirmed our value.
    const isOld = this.inwards !== "done" && !this.hasSentFirst && verdict !== "new" && ours !== undefined
    if (isInReplay) {
      if (!this.replayed.has(topic)) this.progressAt = this.parts.core.scheduler.now
      if (this.replayed.size < maxTopics) this.replayed.add(topic)
      const isKnown = verdict === "known" && !(isTwoWay && this.hasSentFirst)
      // A replay has one message for each topic. So a second one has just been published, whatever its payload.
      if ((isSame || isKnown || (isOld && message.qos === 0)) && this.holdBack(topic)) {
        if (isSame && isTwoWay && !values.isUnconfirmed(topic)) values.received(topic, value)
        if (!isSame && isTwoWay) this.cross(message)
        return false
      }
    }
    if (!isTwoWay) {
      values.restore(topic)
      return true
    }
    const hasCrossed = ours !== undefined || (!isSame && values.isUnconfirmed(topic))
    const isInDoubt = values.crossings.has(topic) && (this.inwards !== "done" || values.isUnconfirmed(topic))
    if (hasCrossed || isInDoubt) this.cross(message)
    else values.crossings.delete(topic)
    if (isOld) this.displaced.set(topic, ours)
    else if (verdict === "new") this.displaced.delete(topic)
    values.received(topic, value)
    return true
  }

  private holdBack(topic: string): boolean {
    const { heldBack } = this
    if (heldBack.has(topic)) return false
    if (heldBack.size < maxTopics) heldBack.add(topic)
    return true
  }

  private isTheirs({ publisher }: Message): boolean {
    return publisher === this.link.session.clientId
  }

  private mayBeOnItsWay(message: Message): boolean {
    if (this.isTheirs(message)) return false
    return message.receivedAt >= (this.inwards === "done" ? this.link.session.confirmed.since : this.since)
  }

  private cross(theirs: Message): void {
    this.parts.values.crossings.add(theirs)
    this.hurry()
  }

  /** An old value may be a message that this broker acknowledges, so subscribers get it before ours returns. */
  private restoreDisplaced(): void {
    const { displaced, link: { session }, parts: { core, publishHere } } = this
    for (const [topic, ours] of displaced) {
      const current = session.retainedOn(topic)
      if (current === undefined || this.isTheirs(current)) publishHere(anew(ours, core.scheduler.now))
    }
    displaced.clear()
  }

  // --- rounds ------------------------------------------------------------------------------------------------------

  onTimer(): void {
    this.link.wake()
  }

  private hurry(): void {
    this.isUrgent = true
    if (this.timer !== undefined) this.parts.core.wheel.cancel(this.timer)
    this.link.wake()
  }

  private wakeAt(time: number): void {
    const { wheel } = this.parts.core
    if (this.timer !== undefined) wheel.cancel(this.timer)
    this.timer = wheel.schedule(time, this)
  }

  /** True if both brokers agree, and the remote one has confirmed each value of a topic that goes both ways. */
  get isOver(): boolean {
    if (this.isUrgent || this.round !== undefined) return false
    return this.inwards === "done" && this.outwards === "done" && !this.resolves
  }

  /** Only the connection that has the subscriptions sees crossings. */
  private get resolves(): boolean {
    return this.parts.filters.size > 0 && this.parts.values.crossings.size > 0
  }

  private get nextRoundAt(): number {
    return this.roundEndedAt + (this.isOver ? confirmMillis : pauseMillis)
  }

  /** Called in each turn of the connection. */
  run(): void {
    if (this.displaced.size > 0) this.restoreDisplaced()
    if (this.timer?.active === true) return
    const { session } = this.link
    if (this.isOver && !session.confirmed.hasChanged) return
    const { now } = this.parts.core.scheduler
    this.advanceOutwards()
    // The response to the PINGREQ wakes the connection.
    if (this.round !== undefined) return
    const isUseful = this.inwards !== "done" || this.question.length > 0 || session.isDrained
    if (now >= this.nextRoundAt && isUseful) return this.link.ping()
    this.wakeAt(Math.max(this.nextRoundAt, now + (this.isSearching ? 0 : pauseMillis)))
  }

  /** Also called for the PINGREQ of the keep alive. */
  onPing(): void {
    this.pings++
    const { link, parts: { core: { scheduler: { now } }, values } } = this
    if (this.round !== undefined || now < this.roundEndedAt + pauseMillis) return
    const hasSentAll = (this.outwards === "confirming" || this.outwards === "done") && link.session.isDrained
    if (hasSentAll) this.isUrgent = false
    const confirmations = hasSentAll ? [link.session.confirmed.checkpoint(now), values.checkpoint()] : undefined
    const confirm = confirmations && (() => confirmations.forEach((one) => one()))
    this.round = { ping: this.pings, isQuiet: !link.holdsAcks(), confirm }
  }

  onPingresp(): void {
    const { round } = this
    this.responses = Math.min(this.responses + 1, this.pings)
    if (round === undefined || this.responses < round.ping) return
    const { now } = this.parts.core.scheduler
    this.round = undefined
    this.roundEndedAt = now
    // A replay that comes later may still have the values from before.
    if (round.confirm !== undefined && this.inwards !== "replay") {
      round.confirm()
      if (this.inwards === "done") this.finish()
    }
    const isQuiet = round.isQuiet && this.link.subscriptions.isAnswered
    if (!isQuiet && now - this.progressAt < patienceMillis) return
    if (this.question.length > 0) this.endQuestion()
    this.advanceInwards()
  }

  private finish(): void {
    if (this.resolves) this.parts.values.crossings.advance(this.link.session, this.roundEndedAt)
    this.outwards = "done"
    this.sent.clear()
    this.present.clear()
    this.replayed.clear()
  }

  // --- the steps ---------------------------------------------------------------------------------------------------

  private advanceInwards(): void {
    const { link, parts: { core, mappings } } = this
    if (this.inwards === "replay") {
      this.inwards = "done"
      return this.heldBack.clear()
    }
    if (this.inwards === "done") return
    // A replay before our own changes have left would bring the values that they replace.
    if (mappings.hasTwoWay && !(link.session.isDrained && (this.isSessionLost || this.outwards === "confirming"))) {
      return
    }
    link.send(link.subscriptions.renewals(link.offer))
    this.inwards = "replay"
    this.hasSentFirst = this.outwards === "confirming"
    this.progressAt = core.scheduler.now
  }

  private advanceOutwards(): void {
    const { link: { session }, parts: { mappings } } = this
    if (this.outwards === "backlog") {
      if (!session.isDrained || (this.isSessionLost && mappings.hasTwoWay && this.inwards !== "done")) return
      this.outwards = "asking"
      if (this.isSessionLost && !this.isNewRemote) this.toAsk = this.doubtfulTopics()
    }
    if (this.outwards === "asking") {
      if (this.isSearching) this.ask()
      if (this.toAsk !== undefined || this.question.length > 0) return
      if (!session.isDrained) return
      if (this.isSessionLost) session.resend((message) => this.isMissing(message))
      this.outwards = "sending"
    }
    if (this.outwards === "sending" && session.isDrained) this.outwards = "confirming"
  }

  /** True if the remote broker has shown no value for the topic since it lost the session, and has not just got one. */
  private isMissing(message: Message): boolean {
    const { mappings, statusTopic } = this.parts
    const { receivedAt, topic } = message
    if (this.isTheirs(message) || this.sent.get(topic) === receivedAt) return false
    if (!this.isNewRemote && (this.present.has(topic) || this.replayed.has(topic))) return false
    return mappings.toRemote(topic)?.topic !== statusTopic
  }

  // --- questions ---------------------------------------------------------------------------------------------------
  // The remote broker may have a newer value for a topic that only goes out. A short subscription to that very topic
  // shows whether it has any value. If the remote broker does not allow it, the bridge sends all its values again.

  private get isSearching(): boolean {
    return this.toAsk !== undefined && this.question.length === 0
  }

  /** Yields undefined for each step without a result. */
  private *doubtfulTopics(): Iterator<string | undefined> {
    const { capabilities, filters, mappings, remoteLimits } = this.parts
    if (remoteLimits.maxFilters !== Infinity) return
    for (const found of this.link.session.allRetained()) {
      if (!capabilities.takesQuestions) return
      const there = found !== undefined && this.isMissing(found) ? mappings.toRemote(found.topic) : undefined
      const isSubscribed = there !== undefined && filters.size > 0 && mappings.toBroker(there.topic) !== undefined
      yield there === undefined || there.error !== undefined || isSubscribed ? undefined : found?.topic
    }
  }

  private ask(): void {
    const { link, parts: { capabilities, core, mappings } } = this
    const asked = new Map<string, string>()
    // A remote broker that refuses the questions should not have to log hundreds of them.
    const most = this.isFirstQuestion ? 1 : topicsPerQuestion
    for (let steps = 0; this.toAsk !== undefined && steps < stepsPerTurn && asked.size < most; steps++) {
      const { done, value } = this.toAsk.next()
      if (done === true) this.toAsk = undefined
      else if (value !== undefined) asked.set(mappings.toRemote(value)?.topic ?? value, value)
    }
    if (asked.size === 0) return
    this.isFirstQuestion = false
    this.question = [...asked.keys()]
    capabilities.ask(asked)
    link.send(link.subscriptions.question(this.question, link.offer))
    // A round that has begun before the question says nothing about it.
    this.round = undefined
    this.roundEndedAt = this.progressAt = core.scheduler.now
  }

  private endQuestion(): void {
    const { link: { offer, subscriptions }, question } = this
    this.parts.capabilities.answered(subscriptions.refusedQuestions < question.length)
    this.link.send(subscriptions.endQuestion(question, offer))
    this.question = []
  }
}
