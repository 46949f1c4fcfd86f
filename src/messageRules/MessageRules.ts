// The message rules of this node: it makes them from the settings, changes them after a reload, and brings their results
// to the sinks. Invariants: the session of each rule exists before clients can publish. A rule with a fault changes
// nothing for the others.
import { Effect, Exit, type Fiber, Redacted, Scope } from "effect"
import { isDeepStrictEqual } from "node:util"
import { isRuleZone, ruleClientId, ruleZone } from "../config/ruleNames.ts"
import type { MessageRuleSettings, Settings, SinkSettings } from "../config/Settings.ts"
import { type ConnectionServices, zonedConnectionServices } from "../connection/ConnectionServices.ts"
import type { Message } from "../mqtt/Message.ts"
import type { Supervisor } from "../otp/Supervisor.ts"
import { PublishQueue } from "../publish/PublishQueue.ts"
import { Answer, brokerSource } from "../publish/Source.ts"
import { countDrop } from "../session/outgoing/ZoneDrops.ts"
import type { Sessions } from "../session/Sessions.ts"
import { openSession } from "../consumer/SessionOpener.ts"
import { WaitingMessages } from "../consumer/WaitingMessages.ts"
import { readRule } from "./checkRules.ts"
import type { Envelope } from "./Envelope.ts"
import { type EventName, eventOf, isEventSource } from "./eventSources.ts"
import { messageColumns } from "./messageColumns.ts"
import { openSink } from "./openSink.ts"
import { republishing } from "./republish.ts"
import { ResultReader } from "./ResultReader.ts"
import { ResultWriter } from "./ResultWriter.ts"
import { RuleEvents } from "./RuleEvents.ts"
import { RuleSession } from "./RuleSession.ts"
import type { RuleStatus } from "./RuleStatus.ts"
import { newMessageId, RunningRule } from "./RunningRule.ts"
import { type RefusedResult, SetAside } from "./SetAside.ts"
import type { SinkFailed, Writer } from "./Sink.ts"
import { type Columns, JsonMemo } from "./sql/Scope.ts"

export interface MessageRulesParts {
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly supervisor: Supervisor
  readonly run: <A, E>(effect: Effect.Effect<A, E>, done: (result: A | E) => void) => Fiber.Fiber<unknown, unknown>
}

/** One rule with its way to the sink. */
interface Active {
  readonly rule: RunningRule
  readonly clientId: string
  readonly sink: SinkSettings | undefined
  reader: ResultReader | undefined
  writer: ResultWriter | undefined
  scope: Scope.Closeable | undefined
  /** Undefined: the sink takes results. */
  trouble: string | undefined
  fault: string | undefined
  readonly waiting: WaitingMessages
}

/** So many batches for each connection of the sink are out of the session at a time, but at most `mostOut` results. */
const batchesOut = 2
const mostOut = 20_000
/** Results that are out do not count for `queue_messages`. So they may be at most this part of it. */
const partOut = 0.1
const storePatienceMillis = 1_000
const keptMillis = 7 * 24 * 3_600_000
/** Messages that wait for an answer of the access rules or a plugin, for all rules that publish again. */
const publishCapacity = 100_000

const sinkOfRepublish = { batchMillis: 0, batchSize: 1_000, poolSize: 1, retryMinMillis: 100, retryMaxMillis: 10_000 }

const hasNoFiles = (sink: SinkSettings | undefined): boolean =>
  sink === undefined || (sink.ca === "" && sink.certificate === "" && sink.key === "")

const comparable = (sink: SinkSettings | undefined) =>
  sink === undefined
    ? undefined
    : { ...sink, password: Redacted.value(sink.password), headers: sink.headers.map(Redacted.value) }

/** The files for TLS may have changed, so a sink that has some is opened again. */
const isSame = (active: Active, one: MessageRuleSettings, sink: SinkSettings | undefined): boolean =>
  active.fault === undefined && hasNoFiles(sink) && isDeepStrictEqual(active.rule.settings, one) &&
  isDeepStrictEqual(comparable(active.sink), comparable(sink))

export class MessageRules {
  readonly setAside: SetAside
  private readonly parts: MessageRulesParts
  private readonly active = new Map<string, Active>()
  private readonly queue: PublishQueue
  private readonly hops = new WeakMap<Message, number>()
  private lastMessage: Message | undefined
  private lastColumns: Columns | undefined
  private readonly json = new JsonMemo()
  private serial = 0

  /** Call this before sessions are restored, because it says which kind of session rules have. */
  constructor(parts: MessageRulesParts) {
    this.parts = parts
    const { services, sessions } = parts
    this.setAside = new SetAside(services.journal)
    this.queue = new PublishQueue(services, { ...brokerSource, answer: Answer.ReasonCode }, publishCapacity)
    sessions.makers.set("rule", (clientId, zoned, owner) => {
      const name = zoned.zone.slice(ruleZone("").length)
      return new RuleSession(
        clientId,
        zoned,
        owner,
        () => this.active.get(name)?.rule,
        (rule, message) => this.resultsOf(rule, message)
      )
    })
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  /** All rules that match a message run in one call of the router, so they share its fields. */
  private resultsOf(rule: RunningRule, message: Message): ReadonlyArray<Envelope> {
    const { scheduler } = this.parts.services
    return rule.resultsOf(this.columnsOf(message), this.hops.get(message) ?? 0, scheduler.now, this.json)
  }

  private columnsOf(message: Message): Columns {
    if (message === this.lastMessage && this.lastColumns !== undefined) return this.lastColumns
    const { services: { scheduler, settings }, sessions } = this.parts
    this.lastMessage = message
    return this.lastColumns = messageColumns(message, {
      id: newMessageId(),
      node: settings.node.name,
      timestamp: Math.round(scheduler.clock.toSystemTime(message.receivedAt)),
      publisher: () => {
        const subject = sessions.get(message.publisher)?.client?.subject
        return subject === undefined ? undefined : { userName: subject.userName, address: subject.address }
      }
    })
  }

  /** Events cost nothing while no rule is about them. */
  private followEvents(): void {
    const { services: { counters, scheduler, settings }, sessions } = this.parts
    const byEvent = new Map<EventName, Array<Active>>()
    for (const active of this.active.values()) {
      if (!active.rule.settings.enabled || active.fault !== undefined) continue
      for (const source of active.rule.rule.sources) {
        const event = isEventSource(source) ? eventOf(source) : undefined
        if (event !== undefined) byEvent.set(event, [...byEvent.get(event) ?? [], active])
      }
    }
    counters.follower = byEvent.size === 0 ? null : new RuleEvents({
      wanted: new Set(byEvent.keys()),
      node: settings.node.name,
      columnsOf: (message) => this.columnsOf(message),
      tell: (event, columns) => {
        const id = newMessageId()
        const withId = {
          names: ["id", ...columns.names],
          get: (name: string) => name === "id" ? id : columns.get(name)
        }
        for (const { clientId } of byEvent.get(event) ?? []) {
          const session = sessions.get(clientId)
          if (session instanceof RuleSession) {
            session.deliverEvent((rule) => rule.resultsOf(withId, 0, scheduler.now, this.json))
          }
        }
      }
    })
  }

  // --- settings ----------------------------------------------------------------------------------------------------

  /** Returns the faults of rules and sinks, one line each. */
  apply(settings: Settings): Effect.Effect<ReadonlyArray<string>> {
    return Effect.gen({ self: this }, function* () {
      const faults: Array<string> = []
      for (const [name, active] of this.active) {
        if (settings.message_rules.some((one) => one.name === name)) continue
        this.active.delete(name)
        yield* this.end(active)
      }
      yield* this.retireSessions(settings)
      for (const one of settings.message_rules) {
        const fault = yield* this.applyRule(one, settings)
        if (fault !== undefined) faults.push(`message_rules.${one.name}.${fault}`)
      }
      this.followEvents()
      return faults
    })
  }

  private applyRule(one: MessageRuleSettings, settings: Settings): Effect.Effect<string | undefined> {
    return Effect.gen({ self: this }, function* () {
      const parsed = readRule(one, settings)
      if (typeof parsed === "string") return parsed
      const present = this.active.get(one.name)
      const sink = settings.sinks.find(({ name }) => name === one.sink)
      if (present !== undefined && isSame(present, one, sink)) {
        // The operator may have mended the target.
        present.writer?.tryNow()
        return undefined
      }
      const rule = present?.rule ?? new RunningRule(one, parsed)
      const active: Active = {
        rule,
        clientId: this.clientIdOf(one),
        sink,
        reader: undefined,
        writer: undefined,
        scope: undefined,
        trouble: undefined,
        fault: undefined,
        waiting: new WaitingMessages()
      }
      const writer = yield* this.writerOf(active, one, sink)
      if (typeof writer === "string") {
        yield* this.endWriter(active)
        active.fault = writer
        // A rule that runs goes on as it was.
        if (present === undefined || present.fault !== undefined) this.active.set(one.name, active)
        return writer
      }
      rule.change(one, parsed)
      if (present !== undefined) yield* this.endWriter(present)
      this.active.set(one.name, active)
      active.writer = new ResultWriter(sink ?? sinkOfRepublish, writer, this.parts.run, {
        written: (taken) => {
          rule.tally.written += taken.length
          active.reader?.done(taken)
        },
        refused: (taken, reason) => {
          const { log } = this.parts.services
          rule.tally.setAside++
          rule.tally.discarded += this.setAside.add(one.name, { result: taken.result, reason, at: Date.now() })
          log.warning("message rule: the sink refuses a result, which is set aside", { rule: one.name, reason })
          active.reader?.done([taken])
        },
        expired: (taken) => {
          const drops = this.parts.services.zoneDrops.of(ruleZone(one.name))
          for (const _ of taken) countDrop(drops, "expired")
          active.reader?.done(taken)
        },
        troubled: (reason, retryMillis) => this.troubled(active, reason, retryMillis)
      })
      // The new reader takes the session over. If the old one left it before, results in memory would be lost.
      const session = this.parts.sessions.get(active.clientId)
      if (session instanceof RuleSession) session.outliveReader()
      yield* this.read(active, settings, parsed.sources)
      present?.reader?.stop()
      return undefined
    })
  }

  private writerOf(active: Active, one: MessageRuleSettings, sink: SinkSettings | undefined) {
    const { services } = this.parts
    if (sink === undefined) {
      const { journal, scheduler } = services
      return Effect.succeed(
        republishing(one, { journal, scheduler, queue: this.queue, now: () => scheduler.now, hops: this.hops })
      )
    }
    const scope = active.scope = Scope.makeUnsafe()
    const host = { dataDir: services.settings.node.dataDir }
    return openSink(sink, host).pipe(
      Effect.provideService(Scope.Scope, scope),
      Effect.map((opened): Writer | string => opened.writer(one.template)),
      Effect.map((writer) => typeof writer === "string" ? `template: ${writer}` : writer),
      Effect.catch(({ message }: SinkFailed) => Effect.succeed(`sink: ${message}`))
    )
  }

  private troubled(active: Active, reason: string | undefined, retryMillis: number): void {
    const { log } = this.parts.services
    const { name, sink } = active.rule.settings
    if (reason === undefined) log.info("message rule: the sink takes results again", { rule: name, sink })
    else {
      active.rule.tally.retried++
      if (active.trouble === undefined) {
        log.warning("message rule: the sink takes nothing now, the results wait", {
          rule: name,
          sink,
          reason,
          retry_seconds: Math.round(retryMillis / 100) / 10
        })
      }
    }
    active.trouble = reason
  }

  // --- sessions ----------------------------------------------------------------------------------------------------

  /** Each node has a session of its own, because it runs the rules on the messages of its own publishers. */
  private clientIdOf({ keep, name }: MessageRuleSettings): string {
    return ruleClientId(name, keep, this.parts.services.settings.node.name)
  }

  /** Attaches to the session, and again when the connection to it has ended. Finishes when it is there. */
  private read(active: Active, settings: Settings, sources: ReadonlyArray<string>): Effect.Effect<void> {
    const { services, sessions, supervisor } = this.parts
    const { keep, name, queueMessages } = active.rule.settings
    const { batchSize, poolSize } = active.writer?.settings ?? sinkOfRepublish
    return Effect.callback<void>((resume) => {
      const again = (reason: string): void => {
        resume(Effect.void)
        if (this.active.get(name) !== active || active.reader === undefined) return
        services.log.warning("message rule: its session is not available", { rule: name, reason })
        active.reader = undefined
        setTimeout(() => {
          if (this.active.get(name) === active) this.parts.run(this.read(active, settings, sources), () => {})
        }, 1_000)
      }
      const reader = active.reader = new ResultReader({
        services: zonedConnectionServices(services, settings, ruleZone(name)),
        sessions,
        clientId: active.clientId,
        userName: "",
        subscriptions: sources.filter((source) => !isEventSource(source)).map((source) => ({
          topicFilter: `$local/${source}`,
          qos: 2,
          noLocal: false,
          retainAsPublished: true,
          retainHandling: 2
        })),
        ...(keep ? {} : { expiryMillis: 0 }),
        window: Math.min(mostOut, batchSize * poolSize * batchesOut, Math.ceil(queueMessages * partOut)),
        take: (taken) => active.writer?.push(taken),
        opened: () => resume(Effect.void),
        ended: again
      })
      const id = `${active.clientId} ${++this.serial}`
      supervisor.startChild({ id, kind: "worker", restart: "temporary", start: reader })
    })
  }

  /**
   * The session of a rule that is not in the settings any more gets no new messages. It keeps its results for a week, in
   * case the rule comes back.
   */
  private retireSessions(settings: Settings): Effect.Effect<void> {
    const { services, sessions, supervisor } = this.parts
    const known = new Set(settings.message_rules.map((one) => this.clientIdOf(one)))
    const left = [...sessions.all()].filter(({ clientId, expiryMillis, services: { zone } }) =>
      isRuleZone(zone) && !known.has(clientId) && expiryMillis === Infinity
    )
    return Effect.forEach(left, ({ clientId, services: { zone } }) =>
      Effect.callback<void>((resume) => {
        services.log.warning("message rule is gone: its results are kept for seven days", { client_id: clientId })
        const parts = {
          services: zonedConnectionServices(services, settings, zone),
          sessions,
          clientId,
          userName: "",
          subscriptions: [],
          expiryMillis: keptMillis
        }
        openSession(parts, supervisor, () => resume(Effect.void))
      }), { discard: true })
  }

  private end(active: Active): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { reader } = active
      active.reader = undefined
      reader?.stop()
      return this.endWriter(active)
    })
  }

  private endWriter({ scope, writer }: Active): Effect.Effect<void> {
    writer?.stop()
    return scope === undefined ? Effect.void : Scope.close(scope, Exit.void)
  }

  get stop(): Effect.Effect<void> {
    return Effect.forEach([...this.active.values()], (active) => this.end(active), { discard: true })
  }

  // --- refused results ---------------------------------------------------------------------------------------------

  /** Undefined: the settings have no such rule. */
  setAsideOf(name: string): ReadonlyArray<RefusedResult> | undefined {
    return this.active.has(name) ? this.setAside.of(name) : undefined
  }

  /** Gives the results to the sink again. Returns their number. */
  retry(name: string): number | undefined {
    const active = this.active.get(name)
    if (active === undefined) return undefined
    const session = this.parts.sessions.get(active.clientId)
    // A rule that could not start has no session. Its refused results stay.
    if (!(session instanceof RuleSession)) return 0
    const refused = this.setAside.of(name)
    for (const { result } of refused) {
      session.again(active.rule, result)
      this.setAside.remove(name, result.id)
    }
    return refused.length
  }

  discard(name: string): number | undefined {
    const active = this.active.get(name)
    if (active === undefined) return undefined
    const refused = this.setAside.of(name)
    for (const { result } of refused) this.setAside.remove(name, result.id)
    active.rule.tally.discarded += refused.length
    return refused.length
  }

  // --- status ------------------------------------------------------------------------------------------------------

  /** Completes when `list` knows the ages of all results that wait, or after a second without an answer of the store. */
  get readWaiting(): Effect.Effect<void> {
    const reads = [...this.active.values()].map(({ clientId, waiting }) =>
      waiting.read(this.parts.sessions.get(clientId))
    )
    return Effect.all(reads, { concurrency: "unbounded", discard: true }).pipe(
      Effect.timeoutOption(storePatienceMillis),
      Effect.asVoid
    )
  }

  list(): ReadonlyArray<RuleStatus> {
    return [...this.active.values()].map((active) => this.statusOf(active))
  }

  private statusOf({ clientId, fault, rule: { settings, tally }, trouble, waiting }: Active): RuleStatus {
    const state = fault !== undefined
      ? "faulty"
      : !settings.enabled
      ? "disabled"
      : trouble === undefined
      ? "running"
      : "troubled"
    const { oldestMillis, queuedBytes, queuedMessages } = waiting.look(this.parts.sessions.get(clientId))
    const { discarded, ...counts } = tally
    return {
      name: settings.name,
      state,
      reason: fault ?? trouble ?? "",
      sink: settings.sink,
      ...counts,
      setAside: this.setAside.count(settings.name),
      dropped: {
        ...this.parts.services.zoneDrops.of(ruleZone(settings.name)),
        ...(discarded === 0 ? {} : { discarded })
      },
      stored: queuedMessages,
      storedBytes: queuedBytes,
      oldestMillis
    }
  }
}
