// Makes the message rules of this node from the settings, changes them after a reload, and brings their results to the
// sinks. The session of each rule exists before clients can publish. An invalid rule does not affect the others.
import { Effect, Exit, Scope } from "effect"
import { basename } from "node:path"
import { isDeepStrictEqual } from "node:util"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { openSession } from "../../broker/consumer/SessionClient.ts"
import { type MessageLimits, messageLimitsOf } from "../../broker/publish/messageLimits.ts"
import { PublishQueue } from "../../broker/publish/PublishQueue.ts"
import { AckMode, brokerSource, type Source } from "../../broker/publish/Source.ts"
import { needsRetiring, retired, type Target } from "../../broker/session/KeptQueues.ts"
import { countDrop } from "../../broker/session/outgoing/ZoneDrops.ts"
import type { RuleSession, RuleSessions } from "../../broker/session/rules/RuleSession.ts"
import { entriesOf, pathsOf, revealed } from "../../config/guard/tablesOf.ts"
import { ruleZone } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { decide, decider, type SetDecider } from "../../manage/feature/Deciders.ts"
import { failIfAny } from "../../manage/feature/Extension.ts"
import { observerPlace, type SetObserver } from "../../manage/feature/observe.ts"
import type { SetAside } from "../../manage/feature/SetAside.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import type { Message } from "../../mqtt/Message.ts"
import { birthFiltersOf } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { deadLetterKind } from "../../store/StoredState.ts"
import type { Notifier } from "../alerts/channels/index.ts"
import { deadLetters, messageRuleNotice, resultsLost, sinkFailing } from "./alerts.ts"
import { type MessageRuleInvalid, openWriter, readNotice, readRule, readTemplates } from "./checkRules.ts"
import { DeadLetters, type RefusedResult, ruleOfKey } from "./DeadLetters.ts"
import { type Envelope, fieldsJson, sealed, withBase64 } from "./Envelope.ts"
import { Formats } from "./Formats.ts"
import { NoticeWriter } from "./NoticeWriter.ts"
import { type OpenFormer, withFormerResults } from "./formerResults.ts"
import { republishing } from "./republish.ts"
import { ResultWriter, type RunWrite, type WriterOwner } from "./ResultWriter.ts"
import { RuleEvents } from "./RuleEvents.ts"
import { bytesInJson, RuleNotices } from "./RuleNotices.ts"
import { RuleReaders } from "./RuleReaders.ts"
import { RuleRunner } from "./RuleRunner.ts"
import { type RuleHealth, type RuleStatus, RuleStatuses } from "./RuleStatus.ts"
import { VersionService } from "./VersionService.ts"
import { newMessageId, RunningRule } from "./RunningRule.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import { type SinkSettings, tableOfSink, typeOfSink } from "./settings/sinks.ts"
import type { Writer } from "./Sink.ts"
import { type EventName, eventOf, isAlarmSource, isEventSource, topicFiltersOf } from "./sources.ts"
import { sparkplugFunctions } from "./sql/functions/sparkplug.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import type { Template } from "./template.ts"

interface MessageRulesParts extends Parts<"sessions"> {
  readonly core: Parts<
    | "counters"
    | "currentSettings"
    | "extensions"
    | "journal"
    | "log"
    | "observers"
    | "publish"
    | "router"
    | "scheduler"
    | "zoneDrops"
    | "zoneOf"
  >
  readonly ruleSessions: RuleSessions
  readonly notifier: () => Notifier | undefined
  readonly supervisor: Supervisor
  readonly run: RunWrite
  readonly setObserver: SetObserver
  readonly setRulesSplit: SetDecider<"areRulesSplit">
}

/** One rule with the parts that bring its results to the sink. */
interface Active extends RuleHealth {
  readonly sink: SinkSettings | undefined
  readers?: RuleReaders
  /** A rule with `notify` has `notices` instead. */
  writer?: ResultWriter
  notices?: NoticeWriter
  scope?: Scope.Closeable
}

/** The number of batches in flight for each connection of the sink. Together they have at most `maxOut` results. */
const batchesOut = 2
const maxOut = 20_000
/** Results in flight do not count for `queue_messages`, so they are limited to this share of it. */
const partOut = 0.1
/** Limit of republished messages that wait for the access rules or a plugin. All rules share it. */
const publishCapacity = 100_000

const sinkOfRepublish = {
  batchBytes: 1024 * 1024,
  batchMillis: 0,
  batchSize: 1_000,
  poolSize: 1,
  retryMinMillis: 100,
  retryMaxMillis: 10_000
}

const hasNoFiles = (sink: SinkSettings | undefined): boolean =>
  sink === undefined || entriesOf("sinks", tableOfSink(sink), sink)
    .every((one) => one.setting.codec.use?.kind === "output" || pathsOf(one).length === 0)

const comparable = (sink: SinkSettings | undefined) =>
  new Map(Object.entries(sink ?? {}).map(([name, value]) => [name, [value].flat().map(revealed)]))

/** A sink that reads files, such as a CA, is opened again, because the files may have changed. */
const isSame = (active: Active, one: MessageRuleSettings, sink: SinkSettings | undefined): boolean =>
  active.error === undefined && hasNoFiles(sink) && isDeepStrictEqual(active.rule.settings, one) &&
  isDeepStrictEqual(comparable(active.sink), comparable(sink))

const reportDamaged = ({ log, zoneDrops }: Parts<"log" | "zoneDrops">, rule: string, bytes: number): void => {
  countDrop(zoneDrops.of(ruleZone(rule)), "damaged")
  log.alerts.report(resultsLost, rule, "a stored result was damaged")
  log.about(rule, "warning", "message rule: a stored result is damaged and is dropped", { rule, bytes }, raisedBeside)
}

/** The template of a database names the table. The folder of a file differs from worker to worker. */
const targetOf = ({ notify, publishTopic, template }: MessageRuleSettings, sink: SinkSettings | undefined): Target => {
  if (sink === undefined) {
    const shown = notify === "" ? `topic ${publishTopic}` : `channel ${notify}`
    return { identity: shown, shown }
  }
  const { database, form } = typeOfSink(sink)
  const place = entriesOf("sinks", tableOfSink(sink), sink)
    .filter(({ setting: { key } }) => key === Object.keys(form.usual)[0] || key === "topic").map(({ setting, value }) =>
      setting.codec.use?.kind === "output" ? basename(String(value)) : value
    )
  return { identity: [sink.type, place, database === undefined ? "" : template], shown: `sink ${sink.name}` }
}

/** Finds the births of Sparkplug B that a message rule needs. */
const birthFilters = ({ calledFunctions, sources }: ParsedRule): ReadonlyArray<string> =>
  calledFunctions.some((name) => Object.hasOwn(sparkplugFunctions, name))
    ? topicFiltersOf(sources, []).flatMap(birthFiltersOf)
    : []

/**
 * Applies the key `bytes` of a message rule to the results on their way to a sink. The stored results keep their bytes,
 * so a changed key also applies to results that wait or were dead-lettered.
 */
const encodingBytes = (writer: Writer, { bytes, sink }: MessageRuleSettings, notices: RuleNotices): Writer => {
  if (bytes === "raw" || (bytes === "auto" && sink === "")) return writer
  const encoded = (result: Envelope): Envelope => {
    if (result.hasBytes !== true) return result
    if (bytes === "auto" && writer.encodesBytes !== undefined) {
      if (writer.encodesBytes(result)) notices.encoded(bytesInJson)
      return result
    }
    if (bytes === "auto") notices.encoded(`Set bytes = "raw" to keep them, or bytes = "base64" to end this warning`)
    return withBase64(result)
  }
  return { ...writer, write: (results) => writer.write(results.map(encoded)) }
}

export class MessageRules {
  readonly deadLetters: DeadLetters
  private readonly parts: MessageRulesParts
  private readonly active = new Map<string, Active>()
  private readonly queue: PublishQueue
  private readonly hops = new WeakMap<Message, number>()
  private readonly runner: RuleRunner
  private readonly statuses: RuleStatuses
  private limits: MessageLimits
  private events: RuleEvents | null = null

  static readonly prepare = Effect.fnUntraced(function* (
    core:
      & MessageRulesParts["core"]
      & Parts<
        | "counters"
        | "currentSettings"
        | "engine"
        | "journal"
        | "log"
        | "observers"
        | "publish"
        | "router"
        | "ruleSessions"
        | "scheduler"
        | "sessions"
        | "supervise"
        | "zoneDrops"
      >,
    notifier: () => Notifier | undefined
  ) {
    const { engine, ruleSessions, sessions, supervise } = core
    const deadLetters = new DeadLetters(core.journal)
    yield* eachRecord(engine, deadLetterKind, ({ key, value }) => {
      if (!deadLetters.restore(key, value)) reportDamaged(core, ruleOfKey(key), value.length)
    })
    const fork = Effect.runForkWith(yield* Effect.context<never>())
    // The callers go on in a turn of their own, so a sink that responds at once cannot fill the stack.
    const run: RunWrite = (write, done) =>
      fork(Effect.match(Effect.andThen(Effect.yieldNow, write), { onFailure: done, onSuccess: done }))
    const supervisor = yield* supervise("message rules")
    const [setObserver, setRulesSplit] = [yield* observerPlace, yield* decider("areRulesSplit")]
    const parts = { core, sessions, ruleSessions, notifier, supervisor, run, setObserver, setRulesSplit }
    const made = new MessageRules(parts, deadLetters)
    yield* decide("preparer", made.runner)
    yield* decide("ruleResults", (session, message) => made.runner.resultsOf(session, message))
    yield* Effect.addFinalizer(() => Effect.forEach([...made.active.values()], (active) => made.end(active)))
    return made
  })

  private constructor(parts: MessageRulesParts, deadLetters: DeadLetters) {
    this.parts = parts
    const { ruleSessions, core } = parts
    this.limits = messageLimitsOf(core.currentSettings)
    this.deadLetters = deadLetters
    this.statuses = new RuleStatuses(ruleSessions, this.deadLetters, core.zoneDrops, parts.sessions.kept)
    this.runner = new RuleRunner(core, (session) => this.ruleOf(session))
    const publish = (message: Message, source: Source) => {
      this.runner.hops = this.hops.get(message) ?? 0
      try {
        return core.publish(message, source)
      } finally {
        this.runner.hops = 0
      }
    }
    this.queue = new PublishQueue(
      { ...core, publish: Object.assign(publish, { hooks: core.publish.hooks }) },
      { ...brokerSource, ackMode: AckMode.ReasonCode },
      publishCapacity
    )
    core.log.alerts.announced.listen((row) => this.events?.alertChanged(row))
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  private ruleOf({ clientId, ruleName }: RuleSession): RunningRule | undefined {
    const active = this.active.get(ruleName)
    return active?.readers?.clientId === clientId && active.rule.settings.enabled ? active.rule : undefined
  }

  /** Events cost nothing while no rule selects them. */
  private followEvents(): void {
    const { core: { currentSettings: settings, scheduler }, sessions, setObserver, setRulesSplit } = this.parts
    const byEvent = new Map<EventName, Array<Active>>()
    for (const active of this.active.values()) {
      if (!active.rule.settings.enabled || active.error !== undefined) continue
      for (const source of active.rule.rule.sources) {
        const event = isEventSource(source) ? eventOf(source) : undefined
        if (event !== undefined) getOrInsert(byEvent, event, () => []).push(active)
      }
    }
    const namesOf = (event: EventName) => new Set(byEvent.get(event)?.map(({ rule }) => rule.settings.name))
    const [starts, ends] = [namesOf("client_connected"), namesOf("client_disconnected")]
    setRulesSplit(starts.size > 0 && ends.size > 0 && !isDeepStrictEqual(starts, ends))
    this.events = byEvent.size === 0 ? null : new RuleEvents({
      wanted: new Set(byEvent.keys()),
      node: settings.node.name,
      runner: this.runner,
      mayName: () => this.parts.core.extensions.get(VersionService)?.isCurrent !== false,
      infoOf: (clientId) => {
        const { client = null, userName = null } = sessions.get(clientId) ?? {}
        return {
          username: client?.subject.userName ?? userName,
          peerhost: client?.subject.address ?? null,
          connected_at: client === null ? null : Math.round(scheduler.clock.toSystemTime(client.connectedAt))
        }
      },
      tell: (event, columns, json) => {
        const id = newMessageId()
        const withId = {
          names: ["id", ...columns.names],
          get: (name: string) => name === "id" ? id : columns.get(name),
          decode: () => columns.decode?.()
        }
        for (const active of byEvent.get(event) ?? []) {
          this.sessionOf(active)?.keep(active.rule.resultsOf(withId, 0, scheduler.now, json))
        }
      }
    })
    setObserver(this.events)
  }

  /** True if the subject of an alert is a message rule that selects alarms. Such an alert could cause a loop. */
  readsAlarms(subject: string): boolean {
    return [...this.active].some(([name, { rule }]) =>
      (subject === name || subject === ruleZone(name)) && rule.rule.sources.some(isAlarmSource)
    )
  }

  /** A birth of Sparkplug B may be published on another node than its data. */
  private followBirths(): void {
    const rules = [...this.active.values()].map(({ rule }) => rule).filter(({ settings }) => settings.enabled)
    this.parts.core.publish.hooks.births?.follow([...new Set(rules.flatMap(({ rule }) => birthFilters(rule)))])
  }

  // --- settings ----------------------------------------------------------------------------------------------------

  readonly apply = Effect.fnUntraced({ self: this }, function* (this: MessageRules, settings: Settings) {
    this.limits = messageLimitsOf(settings)
    for (const [name, active] of this.active) {
      if (settings.message_rules.some((one) => one.name === name)) continue
      this.active.delete(name)
      this.parts.sessions.kept.release(ruleZone(name))
      yield* this.end(active)
    }
    yield* this.retireSessions(settings)
    const [, errors] = yield* Effect.partition(settings.message_rules, (one) => this.applyRule(one, settings))
    this.followEvents()
    this.followBirths()
    yield* failIfAny(errors.map((error) => error.withWholeKey))
  })

  private applyRule(one: MessageRuleSettings, settings: Settings): Effect.Effect<void, MessageRuleInvalid> {
    return Effect.gen({ self: this }, function* () {
      const { parsed, sink } = yield* readRule(one, settings)
      const present = this.active.get(one.name)
      const topicFilters = topicFiltersOf(parsed.sources, settings.bridges)
      const hasSameTopics = isDeepStrictEqual(present?.readers?.parts.topicFilters, topicFilters)
      const { bridges: register, kept } = this.parts.sessions
      const zone = ruleZone(one.name)
      const hasSameSession = present?.readers?.parts.generation === kept.generationIn(zone)
      if (present !== undefined && hasSameTopics && hasSameSession && isSame(present, one, sink)) {
        // The operator may have repaired the target.
        return present.writer?.tryNow()
      }
      const { log } = this.parts.core
      const definition = { settings: one, rule: parsed, sink }
      const rule = present?.rule ?? new RunningRule(definition, new RuleNotices(one.name, log))
      const active: Active = { rule, sink }
      const target = yield* Effect.tapError(this.outputOf(active, one, parsed, sink), ({ message }) => {
        active.error = message
        // A running rule continues unchanged.
        if (present === undefined || present.error !== undefined) this.active.set(one.name, active)
        return this.endWriter(active)
      })
      const generation = kept.claim(zone, targetOf(one, sink))
      const formats = new Formats(register, definition)
      rule.change(definition, "write" in target ? target.keep : undefined, formats.current)
      for (const warning of rule.warnings) {
        log.about(`${one.name}.${warning}`, "warning", "message rule has a warning", {
          rule: one.name,
          mistake: warning
        }, messageRuleNotice)
      }
      if (present !== undefined) yield* this.endWriter(present)
      const isSerial = "write" in target && target.isSerial === true
      const batching = { ...sink ?? sinkOfRepublish, ...isSerial ? { poolSize: 1 } : {} }
      const { batchSize, poolSize } = batching
      const window = Math.min(maxOut, batchSize * poolSize * batchesOut, Math.ceil(one.queueMessages * partOut))
      const notifier = this.parts.notifier()
      if (!one.enabled) {
        // Without a writer, the results stay in their sessions.
      } else if ("write" in target) {
        const open: OpenFormer = (former) =>
          Effect.map(
            this.writerOf(active, former.settings, former.rule, former.sink),
            (opened) => encodingBytes(opened, one, rule.notices)
          )
        const writer = withFormerResults(encodingBytes(target, one, rule.notices), formats, {
          open,
          hasRoom: (count) => this.deadLetters.count(one.name) + count <= one.setAsideMessages
        })
        active.writer = new ResultWriter(
          { ...batching, window },
          writer,
          this.parts.run,
          this.ownerOf(active, one, writer)
        )
      } else if (notifier !== undefined) {
        const parts = { notifier, settings: one, template: target, formats, tally: rule.tally, window }
        active.notices = new NoticeWriter(parts, present?.notices)
      }
      active.readers = new RuleReaders({
        ...this.parts,
        zone: this.parts.core.zoneOf(settings, zone),
        rule: one,
        generation,
        topicFilters,
        window,
        takesBatches: batching.batchMillis > 0,
        damaged: (bytes) => reportDamaged(this.parts.core, one.name, bytes),
        take: (taken) => (active.writer ?? active.notices)?.push(taken)
      }, present?.readers)
      this.active.set(one.name, active)
      // The new reader takes the session over. If the old reader left first, results in memory would be lost.
      present?.readers?.retire()
      yield* active.readers.start
      present?.readers?.stop()
    })
  }

  private ownerOf(active: Active, one: MessageRuleSettings, { isLoop }: Writer): WriterOwner {
    const { rule } = active
    const { log } = this.parts.core
    return {
      written: (taken) => {
        const loops = isLoop === undefined ? 0 : taken.filter(({ result }) => isLoop(result)).length
        rule.tally.loops += loops
        rule.rate.take(rule.tally.written += taken.length - loops, performance.now())
        for (const { done, result } of taken) done(loops > 0 && isLoop?.(result) === true ? "filtered" : "acknowledged")
      },
      refused: (taken, reason, logged) => {
        const discarded = this.deadLetters.add(one, { result: taken.result, reason, at: Date.now() })
        rule.tally.discarded += discarded
        if (discarded > 0) log.alerts.report(resultsLost, one.name, "its dead letter queue was full", discarded)
        log.warning("message rule: the sink refuses a result, which is dead-lettered", {
          rule: one.name,
          reason: logged
        }, deadLetters)
        taken.done("dead_letter")
      },
      expired: (taken) => {
        const drops = this.parts.core.zoneDrops.of(ruleZone(one.name))
        for (const { done } of taken) {
          countDrop(drops, "expired")
          done("expired")
        }
      },
      failing: (reason, retryMillis, response) => this.failing(active, reason, retryMillis, response)
    }
  }

  /** A rule with `notify` has only its template. */
  private outputOf(
    active: Active,
    one: MessageRuleSettings,
    parsed: ParsedRule,
    sink: SinkSettings | undefined
  ): Effect.Effect<Writer | Template, MessageRuleInvalid> {
    return one.notify === "" ? this.writerOf(active, one, parsed, sink) : readNotice(one)
  }

  private writerOf(
    active: Active,
    one: MessageRuleSettings,
    parsed: ParsedRule,
    sink: SinkSettings | undefined
  ): Effect.Effect<Writer, MessageRuleInvalid> {
    const { core } = this.parts
    if (sink === undefined) {
      const { journal, scheduler } = core
      const { hops, queue } = this
      const parts = { journal, scheduler, queue, hops, limits: () => this.limits, notices: active.rule.notices }
      return Effect.map(readTemplates(one), (templates) => republishing(one, templates, parts))
    }
    active.scope ??= Scope.makeUnsafe()
    const host = { dataDir: core.currentSettings.node.dataDir, brokerName: () => core.router.marks.ownName }
    return Scope.provide(openWriter(one, parsed, sink, host), active.scope)
  }

  private failing(active: Active, reason: string | undefined, retryMillis: number, response?: string): void {
    const { log } = this.parts.core
    const { name, sink } = active.rule.settings
    if (reason === undefined) log.info("message rule: the sink takes results again", { rule: name, sink })
    else {
      active.rule.tally.retried++
      active.rule.lastError = { at: Date.now(), reason }
      if (active.sinkError === undefined) {
        log.warning("message rule: the sink takes nothing now, the results wait", {
          rule: name,
          sink,
          reason,
          retry_seconds: Math.round(retryMillis / 100) / 10
        }, sinkFailing)
      }
    }
    active.sinkError = reason
    active.response = response
    active.retryAt = performance.now() + retryMillis
  }

  // --- sessions ----------------------------------------------------------------------------------------------------

  /** The session that gets the new results. A rule that could not start has none. */
  private sessionOf({ readers }: Active): RuleSession | undefined {
    return readers === undefined ? undefined : this.parts.ruleSessions.get(readers.clientId)
  }

  /** The session of a rule that is not in the settings any more gets no new messages. Its results become a kept queue. */
  private retireSessions(settings: Settings): Effect.Effect<void> {
    const { core, sessions, supervisor } = this.parts
    const left = this.parts.ruleSessions.all().filter((session) =>
      needsRetiring(session) && !settings.message_rules.some(({ name }) => name === session.ruleName)
    )
    return Effect.forEach(left, (session) =>
      Effect.callback<void>((resume) => {
        const { clientId } = session
        const zone = ruleZone(session.ruleName)
        sessions.kept.keep(zone, sessions.remote !== null)
        const parts = { ...retired(session), zone: core.zoneOf(settings, zone), sessions, clientId }
        openSession(parts, supervisor, () => resume(Effect.void))
      }), { discard: true })
  }

  private end(active: Active): Effect.Effect<void> {
    return Effect.suspend(() => {
      active.readers?.stop()
      return this.endWriter(active)
    })
  }

  private endWriter({ notices, scope, writer }: Active): Effect.Effect<void> {
    notices?.stop()
    writer?.stop()
    return scope === undefined ? Effect.void : Scope.close(scope, Exit.void)
  }

  // --- dead letters ------------------------------------------------------------------------------------------------

  /** Undefined: the settings have no such rule. */
  deadLettersOf(name: string): ReadonlyArray<RefusedResult> | undefined {
    return this.active.has(name) ? this.deadLetters.of(name) : undefined
  }

  /** Gives the results to the sink again, by default all of them. Returns their number. */
  retry(name: string, ids?: ReadonlySet<string>, isDryRun = false): number | undefined {
    const active = this.active.get(name)
    if (active === undefined) return undefined
    const session = this.sessionOf(active)
    if (session === undefined) return 0
    const refused = this.deadLetters.of(name).filter(({ result }) => ids?.has(result.id) !== false)
    for (const { result } of isDryRun ? [] : refused) {
      session.keep([sealed(result, this.parts.core.scheduler.now, active.rule.settings.maxAgeMillis)])
      this.deadLetters.remove(name, result.id)
    }
    return refused.length
  }

  discard(name: string, until?: number): number | undefined {
    const active = this.active.get(name)
    if (active === undefined) return undefined
    const count = this.deadLetters.discard(name, until)
    active.rule.tally.discarded += count
    return count
  }

  setAside(): ReadonlyArray<SetAside> {
    return Array.from(this.active, ([name, { rule: { tally } }]) => ({
      kind: "message_rule",
      name,
      ...this.deadLetters.contentOf(name, ({ result }) => fieldsJson(result)),
      retry: (ids, isDryRun) => Effect.sync(() => this.retry(name, ids, isDryRun) ?? 0),
      discard: (ids) => {
        for (const id of ids) this.deadLetters.remove(name, id)
        tally.discarded += ids.size
      }
    }))
  }

  // --- status ------------------------------------------------------------------------------------------------------

  /** Completes when `list` knows the ages of all results that wait, or after a second if the store is silent. */
  get readWaiting(): Effect.Effect<void> {
    return this.statuses.readWaiting
  }

  list(): ReadonlyArray<RuleStatus> {
    return [...this.active.values()].map((active) => this.statuses.of(active))
  }
}
