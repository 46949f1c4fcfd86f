// Reads the sessions of one message rule. Its own session gets the new results. Other sessions come from a node that
// has left the cluster, or from a former name of this node. Every session of the rule that is on this node is read
// until it is empty, unless it belongs to a kept queue.
import { Effect } from "effect"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import {
  type ConsumerParts,
  nowhere,
  openSession,
  type RefusedFilter,
  SessionClient
} from "../../broker/consumer/SessionClient.ts"
import { needsRetiring, retired } from "../../broker/session/KeptQueues.ts"
import { RuleSession, type RuleSessions } from "../../broker/session/rules/RuleSession.ts"
import { generationOf, ruleClientId, ruleZone } from "../../config/sessionIds.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import type { Message } from "../../mqtt/Message.ts"
import { PacketType } from "../../mqtt/Packet.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import { messageRuleFaulty } from "./alerts.ts"
import { type Envelope, opened } from "./Envelope.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"

export interface RuleReadersParts
  extends Pick<ReaderParts, "core" | "damaged" | "sessions" | "take" | "takesBatches" | "window" | "zone"> {
  readonly rule: MessageRuleSettings
  readonly generation: string
  readonly topicFilters: ReadonlyArray<string>
  readonly ruleSessions: RuleSessions
  readonly supervisor: Supervisor
}

const lookMillis = 1_000

let serial = 0

export class RuleReaders {
  /**
   * The client id of the rule's own session. Each node has one, because it runs the rules on the messages of its own
   * publishers.
   */
  clientId: string
  readonly parts: RuleReadersParts
  private readonly readers = new Map<string, ResultReader>()
  private timer: ReturnType<typeof setInterval> | undefined

  /** `former` has the readers of this rule from before a reload. */
  constructor(parts: RuleReadersParts, former: RuleReaders | undefined) {
    this.parts = parts
    const isSame = former?.parts.rule.keep === parts.rule.keep && former.parts.generation === parts.generation
    this.clientId = isSame ? former.clientId : this.firstClientId
  }

  private get firstClientId(): string {
    const { rule: { keep, name }, core, generation } = this.parts
    return ruleClientId(name, keep, core.currentSettings.node.name, generation)
  }

  /** Finishes when the rule's own session has its subscriptions, or is not available. */
  get start(): Effect.Effect<void> {
    return Effect.callback<void>((resume) => {
      this.timer = setInterval(() => this.look(), lookMillis)
      this.parts.ruleSessions.get(this.clientId)?.outliveReader()
      this.readOwn(() => resume(Effect.void))
    }).pipe(Effect.andThen(Effect.sync(() => this.readInherited())))
  }

  /** Opens no more sessions. The readers stay attached until others take their sessions over, or until `stop`. */
  retire(): void {
    clearInterval(this.timer)
    this.timer = undefined
  }

  stop(): void {
    this.retire()
    for (const reader of this.readers.values()) reader.stop()
    this.readers.clear()
  }

  private look(): void {
    const { ruleSessions } = this.parts
    if (!this.readers.has(this.clientId)) {
      // This node may be leaving its cluster. If it used the same client id again, it would fetch the results back from
      // other nodes.
      if (ruleSessions.get(this.clientId) === undefined) this.clientId = `${this.firstClientId}:${Date.now()}`
      this.readOwn(() => {})
    }
    this.readInherited()
  }

  /** These results are older than those of the rule's own session, so a start reads them at once. */
  private readInherited(): void {
    const { rule, ruleSessions, sessions, supervisor } = this.parts
    for (const session of ruleSessions.all()) {
      const { clientId, expiryMillis, inbox, pending, ruleName } = session
      if (ruleName !== rule.name || clientId === this.clientId) continue
      const reader = this.readers.get(clientId)
      const isInMemory = expiryMillis <= 1
      const isKept = sessions.kept.isKept(ruleZone(ruleName), generationOf(clientId))
      if (isKept || (pending + inbox.messageCount === 0 && expiryMillis !== Infinity)) {
        reader?.stop()
        this.readers.delete(clientId)
        const hasWrongExpiry = isKept ? needsRetiring(session) : reader !== undefined && !isInMemory
        if (hasWrongExpiry) openSession({ ...this.parts, ...retired(session), clientId }, supervisor, () => {})
      } else if (reader === undefined) {
        session.outliveReader()
        this.read({ ...retired(), ...isInMemory && { expiryMillis: 0 }, clientId, opened: () => {} })
      }
    }
  }

  private readOwn(opened: () => void): void {
    const { rule: { keep }, topicFilters } = this.parts
    this.read({
      clientId: this.clientId,
      subscriptions: topicFilters.map((filter) => ({
        topicFilter: `$local/${filter}`,
        qos: 2,
        noLocal: false,
        retainAsPublished: true,
        retainHandling: 2
      })),
      expiryMillis: keep ? Infinity : 0,
      opened
    })
  }

  private read(session: Pick<ReaderParts, "clientId" | "expiryMillis" | "opened" | "subscriptions">): void {
    const { rule, core, supervisor } = this.parts
    const { clientId, opened } = session
    let hasEnded = false
    const ended = (reason: string): void => {
      hasEnded = true
      this.readers.delete(clientId)
      opened()
      if (this.timer === undefined) return
      core.log.warning("message rule: its session is not available", { rule: rule.name, reason }, messageRuleFaulty)
    }
    const reader = new ResultReader({ ...this.parts, ...session, userName: "", ended })
    if (hasEnded) return
    this.readers.set(clientId, reader)
    supervisor.startChild({ id: `${clientId} ${++serial}`, kind: "worker", restart: "temporary", start: reader })
  }
}

type ResultOutcome = "acknowledged" | "dead_letter" | "expired" | "filtered"

/** The receipt of a message knows a message rule by its session alone. */
const anyFilter = { topicFilter: "" }

/** A result that has left its session for the sink. */
export interface Taken {
  /**
   * Call this when the result is written or dead-lettered. Its session then forgets it. Does nothing once the reader
   * has ended.
   */
  readonly done: (outcome: ResultOutcome) => void
  /** Its size in the session. */
  readonly bytes: number
  readonly result: Envelope
  /** A time of `performance.now()`. The session does not expire results that have left it. */
  readonly expiresAt: number
}

interface ReaderParts extends ConsumerParts {
  readonly core: Parts<"currentSettings" | "journal" | "log" | "observers">
  readonly window: number
  /** True if the results may wait for a paced commit. */
  readonly takesBatches: boolean
  readonly take: (taken: ReadonlyArray<Taken>) => void
  /** A stored result of this size cannot be read, and is dropped. */
  readonly damaged: (bytes: number) => void
  /** The session has its subscriptions, so no message is missed from now on. */
  readonly opened: () => void
  readonly ended: (reason: string) => void
}

/** One message can have 10,000 results. Above this many bytes the session pauses, so that clients get their turn. */
const bytesPerTurn = 128 * 1024

/**
 * Takes the results of a message rule out of its session and hands them on. A result stays in the session until its
 * `done` is called, even across a restart of the broker. Invariant: at most `window` results are in flight at a time.
 */
class ResultReader extends SessionClient {
  readonly remoteAddress = "a sink"
  protected override readonly parts: ReaderParts
  /** The results that the session has sent since the reader's last turn, and their size. */
  private arrived: Array<{ readonly message: Message; readonly packetIdentifier: number }> = []
  private arrivedBytes = 0
  /** Results that wait for a batch of the store, oldest first. */
  private readonly held: Array<{ readonly batch: number; readonly taken: ReadonlyArray<Taken> }> = []

  constructor(parts: ReaderParts) {
    super("rule reader", parts.zone.outlet(nowhere), parts)
    this.parts = parts
    this.receiveMaximum = parts.window
    this.openSession()
  }

  takeMessage(message: Message, packetIdentifier: number): void {
    if (this.arrived.push({ message, packetIdentifier }) === 1) this.wake()
    this.arrivedBytes += message.payloadLength
    this.outlet.congested = this.arrivedBytes > bytesPerTurn
  }

  protected receive(): void {
    this.takeEvents()
    if (this.ended) return
    if (this.arrived.length > 0) this.openArrived()
    this.handOn()
  }

  private openArrived(): void {
    const { arrived, outlet, session } = this
    this.arrived = []
    this.arrivedBytes = 0
    if (outlet.congested) session?.wake()
    outlet.congested = false
    const clockOffset = performance.now() - this.scheduler.now
    const taken: Array<Taken> = []
    for (const { message, packetIdentifier } of arrived) {
      const tracked = message.receiptId === undefined ? undefined : message
      const done = (outcome: ResultOutcome) => {
        const { parts: { core: { observers } }, session } = this
        if (tracked !== undefined && session instanceof RuleSession) {
          observers.note?.(session, tracked, anyFilter, outcome)
        }
        session?.acknowledge(packetIdentifier | PacketType.Puback << 24)
      }
      const { expiresAt, payloadLength: bytes } = message
      const result = opened(message)
      if (result === undefined) {
        // A damaged result must not block the others.
        this.parts.damaged(bytes)
        done("filtered")
      } else taken.push({ done, bytes, result, expiresAt: expiresAt === 0 ? Infinity : expiresAt + clockOffset })
    }
    this.held.push({ batch: session instanceof RuleSession ? session.qos2Batch : 0, taken })
  }

  /** While the store fails, results do not wait for it, because writing them to the sink may free a full disk. */
  private handOn(): void {
    const { journal } = this.parts.core
    for (let next = this.held[0]; next !== undefined; next = this.held[0]) {
      const awaitsLease = next.batch > 0 && journal.lease.hasLapsed
      if (awaitsLease || (next.batch > journal.committed && journal.failing === null)) return journal.wait(this)
      this.held.shift()
      this.parts.take(next.taken)
    }
  }

  protected ready(refused: ReadonlyArray<RefusedFilter>): void {
    for (const { reasonCode, topicFilter } of refused) {
      this.parts.core.log.warning("message rule: a topic is refused", {
        client_id: this.clientId,
        topic_filter: topicFilter,
        reason: reasonName(reasonCode)
      }, raisedBeside)
    }
    if (this.session instanceof RuleSession) this.session.takesBatches = this.parts.takesBatches
    this.accepting = true
    this.connectedAt = this.scheduler.now
    this.session?.wake()
    this.parts.opened()
  }

  protected lost(reason: string): void {
    this.detach()
    this.stop()
    this.parts.ended(reason)
  }
}
