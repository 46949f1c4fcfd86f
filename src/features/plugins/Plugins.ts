// Loads all plugins of this node from their directory, at the start and after a reload. An administrator can also load
// single plugins. A new version is ready before the old one ends. An invalid plugin changes nothing for the others.
// If a plugin does not load at the start, a stand-in that always fails takes its place.
import { Effect, Exit, Fiber, FiberSet, Scope, Semaphore } from "effect"
import type { Subject } from "../../access/rules/Rule.ts"
import { applicantOf, loginWaitMillis } from "../../access/whenAdmitted.ts"
import { type AdmissionLimits, AdmissionQueue } from "../../base/otp/AdmissionQueue.ts"
import { ascending, getOrInsert } from "../../base/std/collections.ts"
import type { SubscribingHook } from "../../broker/session/SessionServices.ts"
import { excessOf, type MessageLimits, messageLimitsOf } from "../../broker/publish/messageLimits.ts"
import { PublishQueue } from "../../broker/publish/PublishQueue.ts"
import { AckMode, brokerSource } from "../../broker/publish/Source.ts"
import { sessionIdOf } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { tenantNameOf } from "../../config/tenantNames.ts"
import { decider, type SetDecider } from "../../manage/feature/Deciders.ts"
import { type ExtensionFailed, failIfAny } from "../../manage/feature/Extension.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { operatorForbids, qos0Dropped } from "../../metrics/generalAlerts.ts"
import { Message } from "../../mqtt/Message.ts"
import type { SubscriptionRequest } from "../../mqtt/Packet.ts"
import { type MqttRefusal, ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { pluginDropped, pluginFailing, wordsOfPlugin } from "./alerts.ts"
import { type HookCall, type SideEffect, startOf } from "./calls.ts"
import { openGuardWarning } from "./checkPlugins.ts"
import { HostedPlugin, type HostEvents, type PluginHost, type Verdict } from "./HostedPlugin.ts"
import type { PluginError } from "./loadPlugin.ts"
import { MessagePipeline } from "./MessagePipeline.ts"
import { openInProcess } from "./openInProcess.ts"
import type { Client } from "./PluginApi.ts"
import { findPlugins } from "./pluginFiles.ts"
import { PluginStates } from "./PluginStates.ts"
import { newTally, type PluginStatus, type PluginTally } from "./PluginStatus.ts"
import { ThreadHost } from "./ThreadHost.ts"
import { refusedWithout, unreadDirectory } from "./withoutPlugin.ts"

interface Entry {
  readonly name: string
  readonly tally: PluginTally
  inProcess: boolean
  current: HostedPlugin | undefined
  /** True if `current` only stands in for a plugin that has not loaded since the start. */
  isMissing: boolean
  /** Ends `current` after its last result. */
  retire: Effect.Effect<void>
  /** Why its file cannot be loaded. It is "" if there is no error. */
  error: string
}

const publishCapacity = 10_000

/** Plugins are asked in the order of their names, and this one comes before that of any file. */
const programsName = "(onMessage)"

export class Plugins {
  private readonly core: Parts<
    "counters" | "currentSettings" | "journal" | "log" | "overload" | "publish" | "scheduler" | "topics"
  >
  private readonly set: { readonly [Name in "connecting" | "messages" | "subscribing"]: SetDecider<Name> }
  /** Each version of a plugin has a scope within this one. */
  private readonly scope: Scope.Scope
  private readonly states: PluginStates
  private readonly entries = new Map<string, Entry>()
  /** It has no file, so it is neither listed, loaded again nor unloaded. */
  private ofProgram: ReadonlyArray<HostedPlugin> = []
  private readonly pipeline: MessagePipeline
  private readonly queue: PublishQueue
  private readonly connects: AdmissionQueue
  private settings: Settings
  private limits: MessageLimits
  private readonly turn = Semaphore.makeUnsafe(1)
  /** Changes come one after the other. A change goes on if its caller is interrupted, as when a request is cancelled. */
  private readonly inTurn = <A, E>(change: Effect.Effect<A, E>): Effect.Effect<A, E> =>
    Effect.flatMap(Effect.forkIn(this.turn.withPermit(change), this.scope), Fiber.join)

  /** `ofProgram` is a function of the program around the library. */
  static readonly prepare = Effect.fnUntraced(
    function* (
      host:
        & Plugins["core"]
        & Parts<"counters" | "currentSettings" | "engine" | "journal" | "log" | "publish" | "scheduler" | "topics">,
      ofProgram?: PluginHost
    ) {
      const deciders = {
        connecting: yield* decider("connecting"),
        messages: yield* decider("messages"),
        subscribing: yield* decider("subscribing")
      }
      const plugins = new Plugins(host, deciders, yield* Effect.scope)
      if (ofProgram !== undefined) yield* plugins.addOfProgram(ofProgram)
      yield* plugins.states.restore(host.engine)
      return plugins
    }
  )

  private constructor(core: Plugins["core"], set: Plugins["set"], scope: Scope.Scope) {
    this.set = set
    this.core = core
    this.scope = scope
    const { currentSettings: settings, journal, log, scheduler, topics } = core
    this.settings = settings
    this.limits = messageLimitsOf(settings)
    this.connects = new AdmissionQueue(connectLimitsOf(settings), () => {
      core.counters.authentications_busy_total++
      core.overload.refuse(scheduler.clock.now(), "plugins.connects_at_a_time", ReasonCode.ServerBusy)
    })
    this.states = new PluginStates(journal)
    this.queue = new PublishQueue(core, { ...brokerSource, ackMode: AckMode.ReasonCode }, publishCapacity)
    this.pipeline = new MessagePipeline({
      topics,
      limits: () => this.limits,
      toSystemTime: (at) => scheduler.clock.toSystemTime(at),
      lost: (plugin, { qos }) => {
        if (qos > 0) log.alerts.report(pluginDropped, plugin, "")
        else log.alerts.report(qos0Dropped, `plugin:${plugin}`, "the plugin had no result")
      },
      refused: (plugin, { publisher, topic }, reason) => {
        log.history.droppedFrom(publisher, topic, `the plugin ${plugin} refused it: ${reason}`)
        log.about(
          publisher,
          "warning",
          "message refused by a plugin",
          { client_id: publisher, topic, plugin, reason },
          operatorForbids
        )
      },
      dropped: (plugin, { publisher, topic }) =>
        log.history.droppedFrom(publisher, topic, `the plugin ${plugin} discarded it`)
    })
  }

  /** Loads all plugins of the directory again. If the directory cannot be read, the running plugins stay. */
  apply(settings: Settings, isStart = false): Effect.Effect<void, ExtensionFailed> {
    return Effect.gen({ self: this }, function* () {
      this.settings = settings
      this.limits = messageLimitsOf(settings)
      this.connects.change(connectLimitsOf(settings))
      const { errors, files } = yield* Effect.tapError(
        findPlugins(settings.plugins.directory),
        (error) =>
          isStart || this.entries.has(unreadDirectory)
            ? this.standIn(this.entryOf(unreadDirectory), error)
            : Effect.void
      )
      for (const name of this.states.known.scopes.keys()) if (!files.has(name)) this.states.forgetScope(name)
      const wasUnread = this.entries.has(unreadDirectory)
      const [, ofFiles] = yield* Effect.partition(
        files,
        ([name, file]) => this.renew(name, file, isStart || wasUnread),
        {
          concurrency: "unbounded"
        }
      )
      // A renamed plugin ends only when it runs under its new name.
      for (const [name, entry] of this.entries) {
        if (files.has(name)) continue
        this.entries.delete(name)
        yield* this.replace(entry, undefined)
      }
      return [...errors, ...ofFiles]
    }).pipe(
      Effect.catch((unreadable) => Effect.succeed([unreadable])),
      Effect.flatMap((errors) => failIfAny(errors.map(({ message }) => message))),
      this.inTurn
    )
  }

  /** Loads a plugin, or reloads it if it is running. Returns false if there is no such file. */
  load(name: string): Effect.Effect<boolean, PluginError> {
    return Effect.gen({ self: this }, function* () {
      const file = (yield* findPlugins(this.settings.plugins.directory)).files.get(name)
      if (file === undefined) return false
      this.states.setUnloaded(name, false)
      yield* this.renew(name, file, false)
      return true
    }).pipe(this.inTurn)
  }

  /** The plugin stays unloaded until it is loaded by name. Returns false if there is no such plugin. */
  unload(name: string): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      const entry = this.entries.get(name)
      if (entry === undefined || name === unreadDirectory) return false
      this.states.setUnloaded(name, true)
      yield* this.replace(entry, undefined)
      return true
    }).pipe(this.inTurn)
  }

  list(): ReadonlyArray<PluginStatus> {
    return [...this.entries.values()].toSorted(byName).map((entry) => this.statusOf(entry))
  }

  private addOfProgram(host: PluginHost): Effect.Effect<void, never, Scope.Scope> {
    return Effect.map(FiberSet.makeRuntime(), (fork) => {
      const { core: { log }, settings } = this
      const parts = { name: programsName, policies: settings.plugins, tally: newTally(), log, fork }
      this.ofProgram = [new HostedPlugin(parts, host)]
      this.arrange()
    })
  }

  private statusOf({ current, error, inProcess, isMissing, name, tally }: Entry): PluginStatus {
    const ofFile = error === "" || current === undefined || isMissing ? error : `the new version has an error: ${error}`
    return {
      name,
      version: current?.info.version ?? "",
      description: current?.info.description ?? "",
      state: current === undefined || isMissing
        ? this.states.isUnloaded(name) ? "unloaded" : "faulty"
        : current.isOff
        ? "off"
        : "running",
      reason: (!isMissing && current?.failure) || ofFile,
      inProcess,
      topics: current?.info.topics ?? [],
      hooks: current?.info.hooks ?? [],
      results: { ...tally }
    }
  }

  private entryOf(name: string): Entry {
    return getOrInsert(this.entries, name, () => ({
      name,
      tally: newTally(),
      inProcess: false,
      current: undefined,
      isMissing: false,
      retire: Effect.void,
      error: ""
    }))
  }

  private standIn(entry: Entry, { message }: PluginError): Effect.Effect<unknown> {
    const { name, tally } = entry
    const { core: { log }, settings: { plugins: policies } } = this
    const scope = refusedWithout(name, policies, this.states.known)
    const plugin = scope && HostedPlugin.standIn({ name, policies, tally, log, fork: () => {} }, scope)
    const retired = this.replace(entry, plugin)
    entry.isMissing = true
    entry.error = message
    return retired
  }

  /** If the file is invalid, the loaded code keeps running. */
  private renew(name: string, file: string, isStart: boolean): Effect.Effect<void, PluginError> {
    return Effect.gen({ self: this }, function* () {
      const entry = this.entryOf(name)
      if (this.states.isUnloaded(name)) return
      const scope = yield* Scope.fork(this.scope)
      const plugin = yield* this.open(entry, file).pipe(
        Scope.provide(scope),
        Effect.onError(() => Scope.close(scope, Exit.void)),
        Effect.tapError((error) => isStart || entry.isMissing ? this.standIn(entry, error) : Effect.void),
        Effect.mapError((error) => {
          entry.error = error.message
          return error.about(name, file)
        })
      )
      yield* this.replace(entry, plugin, Effect.andThen(plugin.host.drained, Scope.close(scope, Exit.void)))
      this.states.setScope(name, plugin.info)
      const { log } = this.core
      log.always("info", "plugin loaded", { plugin: name, version: plugin.info.version || undefined })
      const warning = openGuardWarning(name, plugin.info, this.settings.plugins)
      if (warning !== undefined) {
        log.always("warning", "plugin lets everybody pass if it fails", { plugin: name, warning })
      }
    })
  }

  private open(entry: Entry, file: string): Effect.Effect<HostedPlugin, PluginError, Scope.Scope> {
    return Effect.gen({ self: this }, function* () {
      const { name, tally } = entry
      const { core: { log }, settings } = this
      const inProcess = settings.plugin_settings.find((one) => one.name === name)?.inProcess === true
      const start = () => startOf(settings, name, file, this.states.of(name))
      const fork = yield* FiberSet.makeRuntime()
      // A host reports failures only after it was opened.
      const events: HostEvents = {
        sideEffect: (sideEffect) => this.carryOut(name, sideEffect),
        crashed: (reason) => plugin.failed(reason),
        gone: (reason) => plugin.gone(reason),
        back: () => plugin.back()
      }
      const host: PluginHost = yield* inProcess ? openInProcess(start(), events) : ThreadHost.open(start, events)
      const plugin = new HostedPlugin({ name, policies: settings.plugins, tally, log, fork }, host)
      entry.inProcess = inProcess
      return plugin
    })
  }

  /** Gives new calls to `next`. The replaced code completes its calls in the background, and then ends. */
  private replace(entry: Entry, next: HostedPlugin | undefined, retire = Effect.void): Effect.Effect<unknown> {
    const before = entry.retire
    if (entry.current !== undefined) entry.current.successor = next
    entry.current = next
    entry.isMissing = false
    entry.retire = retire
    entry.error = ""
    this.arrange()
    return Effect.forkIn(before, this.scope, { startImmediately: true })
  }

  private arrange(): void {
    const { log } = this.core
    const ofFiles = [...this.entries.values()].toSorted(byName).flatMap(({ current }) => current ?? [])
    const active = [...this.ofProgram, ...ofFiles]
    this.pipeline.use(active, this.settings.plugins.batchSize)
    this.set.messages(this.pipeline.isWanted ? this.pipeline : null)
    const connecting = active.filter((plugin) => plugin.has("onConnect"))
    const subscribing = active.filter((plugin) => plugin.has("onSubscribe"))
    this.set.connecting(connecting.length === 0 ? null : (client, done) => this.askInTurn(connecting, client, done))
    this.set.subscribing(
      subscribing.length === 0
        ? null
        : (client, subscriptions, done) => askForAll(subscribing, client, subscriptions, done, log)
    )
  }

  private askInTurn(
    plugins: ReadonlyArray<HostedPlugin>,
    client: Subject,
    done: (refusal: MqttRefusal | undefined, tenant?: string) => void
  ): () => void {
    return this.connects.enter({
      applicant: applicantOf(client, loginWaitMillis(this.settings.authentication.timeoutMillis)),
      begin: (finish) =>
        askEach(plugins, client, { hook: "onConnect", input: clientOf(client) }, (refused, plugin, tenant) => {
          finish()
          done(refused === undefined ? undefined : refusalOf(refused, plugin), tenant)
        }),
      refuse: () => done(tooBusy)
    })
  }

  private carryOut(name: string, sideEffect: SideEffect): void {
    const { log, scheduler } = this.core
    switch (sideEffect._tag) {
      case "Log":
        // Each plugin has its own log message, so that a noisy plugin cannot suppress the lines of other plugins.
        return log[sideEffect.level](`plugin ${name}`, { text: sideEffect.text }, wordsOfPlugin)
      case "State":
        return this.states.set(name, sideEffect.key, sideEffect.json)
      case "Publish":
        return scheduler.enqueue({ run: () => this.publish(name, sideEffect) })
    }
  }

  private publish(
    plugin: string,
    { payload, qos, retain, topic }: Extract<SideEffect, { readonly _tag: "Publish" }>
  ): void {
    const { counters, log, scheduler: { now } } = this.core
    const refused = (reason: string): void =>
      log.about(plugin, "warning", "message of a plugin refused", { plugin, topic, reason }, pluginFailing)
    const message = Message.make({ topic, payload, qos, retain, publisher: `plugin:${plugin}`, properties: null, now })
    const excess = excessOf(message, this.limits)
    if (excess !== undefined) {
      counters.messages_refused_total++
      return refused(excess)
    }
    this.queue.push(message, ({ reasonCode }) => {
      if (reasonCode >= 0x80) refused(reasonName(reasonCode))
    })
  }
}

const byName = (one: Entry, other: Entry): number => ascending(one.name, other.name)

// --- clients that connect or subscribe -------------------------------------------------------------------------------
// After one plugin has refused, the remaining plugins are not asked.

type Refused = Extract<Verdict, { readonly _tag: "Refuse" }>

const clientOf = ({ address = "", clientId, listener = "", tenant, userName }: Subject): Client => ({
  clientId,
  ...tenant && { tenant: tenantNameOf(tenant) },
  userName,
  address,
  listener
})

/** `done` gets the refusal and the name of the plugin. `tenant` is the one that an earlier plugin has named. */
const askEach = (
  plugins: ReadonlyArray<HostedPlugin>,
  client: Subject,
  question: HookCall,
  done: (refused: Refused | undefined, plugin: string, tenant?: string) => void,
  tenant?: string
): void => {
  const [plugin, ...others] = plugins
  if (plugin === undefined) return done(undefined, "", tenant)
  plugin.ask(question, client, (verdict) => {
    if (verdict._tag === "Refuse") return done(verdict, plugin.parts.name)
    const named = verdict._tag === "Tenant" ? verdict.name : tenant
    if (named === (tenant ?? named)) return askEach(others, client, question, done, named)
    done({ _tag: "Refuse", reason: "the plugins name different tenants", reasonCode: undefined }, plugin.parts.name)
  })
}

const connectLimitsOf = ({ authentication, plugins }: Settings): AdmissionLimits => ({
  slots: plugins.connectsAtATime,
  maxWaiting: authentication.maxWaiting
})

const tooBusy: MqttRefusal = {
  reasonCode: ReasonCode.ServerBusy,
  reason: "more clients arrive than the plugins can check in time"
}

const refusalOf = ({ reason, reasonCode = ReasonCode.NotAuthorized }: Refused, plugin: string): MqttRefusal => ({
  reasonCode,
  reason: `refused by the plugin ${plugin}: ${reason}`,
  reasonForClient: reason
})

/** Asks about all filters of a packet at once. It does not wait for one result before it asks the next question. */
const askForAll = (
  plugins: ReadonlyArray<HostedPlugin>,
  client: Subject,
  subscriptions: ReadonlyArray<Pick<SubscriptionRequest, "denied" | "qos" | "topicFilter">>,
  done: Parameters<SubscribingHook>[2],
  log: EventLog
): void => {
  const refused = new Set<number>()
  let isUndecided = false
  let left = 1
  const onResult = (): void => {
    if (--left === 0) done(refused, isUndecided)
  }
  subscriptions.forEach(({ denied, qos, topicFilter }, index) => {
    if (denied === true) return
    left++
    const input = { ...clientOf(client), topicFilter, qos }
    askEach(plugins, client, { hook: "onSubscribe", input }, (refusal, plugin) => {
      if (refusal !== undefined) {
        refused.add(index)
        isUndecided ||= refusal.isUndecided === true
        const sessionId = sessionIdOf(client.clientId, client.tenant)
        const fields = { client_id: sessionId, topic_filter: topicFilter, plugin, reason: refusal.reason }
        log.about(sessionId, "warning", "subscription refused by a plugin", fields, operatorForbids)
      }
      onResult()
    })
  })
  onResult()
}
