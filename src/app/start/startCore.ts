// Makes the core of the broker, the parts that move messages: router, retained messages and sessions. Starts their
// actors in the supervision tree. No client and no other node is connected yet.
import { Cause, Effect, FiberSet, type Scope } from "effect"
import { superuserCheck } from "../../access/authentication/Authentication.ts"
import { keyOfTenant } from "../../access/tenants/Tenant.ts"
import { nextBeat } from "../../base/otp/beats.ts"
import { Supervisor } from "../../base/otp/Supervisor.ts"
import { Ticker } from "../../base/otp/Ticker.ts"
import type { Timed, TimerWheel } from "../../base/otp/TimerWheel.ts"
import { type ConnectionServices, publishLimitsOf } from "../../broker/connection/ConnectionServices.ts"
import { OwnerRates } from "../../broker/connection/publish/PublishRate.ts"
import type { Overload } from "../../broker/listener/Overload.ts"
import { keepingLimit, notRetained } from "../../broker/publish/alerts.ts"
import { BridgeMarks } from "../../broker/publish/BridgeMarks.ts"
import { DelayedMessages } from "../../broker/publish/delayed/DelayedMessages.ts"
import { makePublish } from "../../broker/publish/publish.ts"
import { SparkplugBirths } from "../../broker/publish/SparkplugBirths.ts"
import { TopicRewriter } from "../../broker/publish/TopicRewriter.ts"
import { Retainer } from "../../broker/retain/Retainer.ts"
import { Router, type RouterOptions } from "../../broker/router/Router.ts"
import { bridgeIdentity } from "../../broker/session/bridges/bridgeIdentity.ts"
import { DigestBudget } from "../../broker/session/DigestBudget.ts"
import { GroupQueues } from "../../broker/session/groups/GroupQueues.ts"
import { messageCollector, nodeLimitsOf, queueMemory, retainWithin } from "../../broker/session/memoryGuard.ts"
import { Arena } from "../../broker/session/outgoing/Outlet.ts"
import { QueuedMemory } from "../../broker/session/outgoing/QueuedMemory.ts"
import { ZoneDrops } from "../../broker/session/outgoing/ZoneDrops.ts"
import { PendingEnds } from "../../broker/session/PendingEnds.ts"
import { RuleSessions } from "../../broker/session/rules/RuleSession.ts"
import { Sessions } from "../../broker/session/Sessions.ts"
import { SessionTallies } from "../../broker/session/SessionTallies.ts"
import { Streams } from "../../broker/stream/Streams.ts"
import { ClientPresence } from "../../broker/sys/clientPresence.ts"
import { nodePrefix } from "../../broker/sys/Sys.ts"
import { slowdownOf, tickMillis, tickMillisAt } from "../../config/crowding.ts"
import type { Settings } from "../../config/Settings.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { LiveSettings } from "../../manage/config/LiveSettings.ts"
import { defect, operatorChose } from "../../metrics/generalAlerts.ts"
import { reportTenantQuota } from "../../metrics/ledger/limitAlertOf.ts"
import { ownerOf, shownOwner } from "../../metrics/ledger/Owner.ts"
import { Output } from "../../mqtt/Output.ts"
import type { AccessControl } from "../access/startAccess.ts"
import { type DurableStore, startStoreWorkers } from "../store/openStore.ts"
import { spaceWarnings } from "../store/spaceWarnings.ts"
import type { Foundation } from "./makeFoundation.ts"

export interface Core {
  readonly root: Supervisor
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly ruleSessions: RuleSessions
  /** The name of this broker or cluster at its remote brokers (bridgeIdentity.ts). */
  readonly identity: () => string
  readonly overload: Overload
  readonly live: LiveSettings
}

export interface CoreNeeds {
  readonly foundation: Foundation
  readonly live: LiveSettings
  readonly store: DurableStore
  readonly access: AccessControl
  /** Undefined means that this node is in no cluster. */
  readonly clusteredNode: PreparedNode | undefined
}

/** Ten crashes in ten seconds end the process. */
const critical = { times: 10, withinMillis: 10_000 }
/** A session counts its own crashes, and the broker ends one that crashes again and again (Session). */
const sessionCrashes = { times: 100_000, withinMillis: 10_000 }

export const startCore = Effect.fn("startCore")(function* (
  parts: CoreNeeds
): Effect.fn.Return<Core, never, Scope.Scope> {
  const { clusteredNode, foundation, live, store } = parts
  const { counters, log, onCrash, overload, scheduler } = foundation
  const root = yield* Supervisor.make({ name: "emqttd", intensity: critical, onCrash })
  const sessionSupervisor = yield* Supervisor.make({
    name: "sessions",
    intensity: sessionCrashes,
    onCrash,
    shutdown: "together"
  })
  const ticker = new Ticker(scheduler, tickMillis, tickMillisAt(slowdownOf(foundation.settings)))
  const { wheel } = ticker
  followTenantQuotas(foundation.ledger, parts.access.builtIn.tenants)
  const retainer = makeRetainer(foundation, store, wheel)
  const marks = new BridgeMarks({
    names: () => ({ current: identity(), former: sessions.bridges.identities }),
    journal: store.journal,
    counters,
    history: log.history,
    capacity: foundation.settings.router.bridgedMessages
  })
  const groups: GroupQueues = new GroupQueues(() => services)
  const router = makeRouter(
    foundation,
    clusteredNode,
    {
      marks,
      queues: groups,
      onSystemWanted: ticker.rouse,
      isTenant: (name) => services.tenants.find(name) !== undefined
    },
    () => sessions.subscriptions()
  )
  clusteredNode?.routes.use(router)
  const streams = yield* startStreams(parts, router)
  const services = makeServices(parts, { wheel, retainer, router, groups, streams }, () => sessions.all())
  groups.changePolicies(foundation.settings.shared.groups)
  const sparkplug = () => parts.access.builtIn.settings().sparkplug
  services.publish.hooks.births = new SparkplugBirths({ ...services, settings: sparkplug })
  const sessions: Sessions = new Sessions(services, sessionSupervisor, overload)
  const ruleSessions = new RuleSessions(sessions)
  const identity = bridgeIdentity(foundation.settings, sessions.bridges)
  sessions.bridges.follow(() => marks.renamed())
  live.onChange((settings) => changeLimits({ overload, services, sessions }, groups, settings))

  for (const warning of spaceWarnings(foundation.settings)) log.warning(warning, {}, operatorChose)
  startStoreWorkers(root, foundation, store, () => sessions.size + services.delayed.size > 0)
  const workers = {
    clock: runClock(ticker, parts, services),
    router,
    retainer,
    streams: maintainStreams(services),
    registry: sessions
  }
  for (const [id, start] of Object.entries(workers)) {
    root.startChild({ id, kind: "worker", restart: "permanent", start })
  }
  root.startChild(sessionSupervisor.asChild)
  return { root, services, sessions, ruleSessions, identity, overload, live }
})

/**
 * These parts keep a copy of their limits, so that the way of a packet reads a plain field. A lower limit removes
 * nothing: it applies to what comes next. Only queues give memory back.
 */
const changeLimits = (
  { overload, services, sessions }: Pick<Core, "overload" | "services" | "sessions">,
  groups: GroupQueues,
  settings: Settings
): void => {
  const { retainer, router } = services
  services.rewriter.change(settings)
  overload.change(settings)
  sessions.changeSettings(settings)
  services.ledger.change(settings)
  Object.assign(services.nodeLimits, nodeLimitsOf(settings))
  services.memory.limit = queueMemory(settings)
  retainer.settings = retainWithin(settings)
  router.changeStrategy(settings.shared.strategy)
  router.changeCopyPatterns(settings.router.copyPerSubscription)
  groups.changePolicies(settings.shared.groups)
}

const followTenantQuotas = (ledger: Foundation["ledger"], tenants: ConnectionServices["tenants"]): void => {
  for (const tenant of tenants.all()) ledger.changeTenant(keyOfTenant(tenant), tenant.quotas)
  tenants.changed.listen(({ after, before }) => {
    if (after !== undefined) ledger.changeTenant(keyOfTenant(after), after.quotas)
    if (before !== undefined && before.generation !== after?.generation) {
      ledger.changeTenant(keyOfTenant(before), undefined)
    }
  })
}

const makeRetainer = (
  { ledger, log, scheduler, settings }: Foundation,
  { journal }: DurableStore,
  wheel: TimerWheel<Timed>
): Retainer =>
  new Retainer({
    ledger,
    scheduler,
    settings: retainWithin(settings),
    wheel,
    journal,
    onLimit: (limit, message) => {
      const owner = ownerOf(message.origin)
      reportTenantQuota(log.alerts, owner, limit, "message not retained")
      log.about(limit, "warning", "message not retained", {
        limit,
        owner: shownOwner(owner) || undefined,
        topic: message.topic,
        client_id: message.publisher
      }, message.qos > 0 ? notRetained : keepingLimit)
    }
  })

const makeRouter = (
  { counters, log, scheduler, settings }: Foundation,
  clusteredNode: PreparedNode | undefined,
  parts: Pick<RouterOptions, "isTenant" | "marks" | "queues" | "onSystemWanted">,
  subscriptionsOfSessions: () => ReturnType<Sessions["subscriptions"]>
): Router =>
  new Router({
    scheduler,
    ...parts,
    strategy: settings.shared.strategy,
    copyPerSubscription: settings.router.copyPerSubscription,
    topicCache: settings.router.topicCache,
    mailboxCapacity: settings.router.mailboxCapacity,
    ...(clusteredNode === undefined ? {} : { remote: clusteredNode.routes }),
    onRebuild: ({ subscriptions, failed, defect: cause }) => {
      counters.router_restarts_total++
      log.error("router rebuilt its table", {
        subscriptions,
        failed,
        defect: cause === undefined ? undefined : String(cause)
      }, defect)
    },
    subscriptionsOfSessions
  })

const makeServices = (
  { access: { authentication, bans, builtIn, rules }, foundation, store }: CoreNeeds,
  made: Pick<ConnectionServices, "wheel" | "retainer" | "router" | "groups" | "streams">,
  allSessions: Sessions["all"]
): ConnectionServices => {
  const { counters, ledger, log, observers, scheduler, settings, settings: { node, sys }, topics } = foundation
  const direct = makePublish({ ...made, journal: store.journal, counters, log, observers })
  const delayed = new DelayedMessages({
    retainer: made.retainer,
    leaks: builtIn.leaks,
    journal: store.journal,
    topics,
    counters,
    ledger,
    log
  }, settings.delayed)
  const rewriter = new TopicRewriter({ direct, delayed, topics, clock: scheduler.clock, counters, log }, settings)
  const nodeLimits = nodeLimitsOf(settings)
  const presence = { router: made.router, publish: rewriter.publish, scheduler, counters, qos: sys.presenceQoS }
  return {
    ...made,
    publish: rewriter.publish,
    rewriter,
    delayed,
    zone: "",
    settings,
    rules: rules.inForce,
    authentication: authentication.inForce,
    tenants: builtIn.tenants,
    removals: builtIn.removals,
    deletions: builtIn.deletions,
    checksUserNames: authentication.checksUserNames,
    leaks: builtIn.leaks,
    scram: builtIn.scram,
    clientCertificates: builtIn.clientCertificates,
    isStillSuperuser: superuserCheck(authentication.inForce, builtIn.scram, () => builtIn.settings().auth_users.key),
    bans,
    scheduler,
    arena: new Arena(new Output(), observers),
    topics,
    publishLimits: publishLimitsOf(settings),
    journal: store.journal,
    budget: store.budget,
    reads: store.reads,
    counters,
    observers,
    ledger,
    nodeLimits,
    tallies: new SessionTallies(ledger, nodeLimits, allSessions),
    ownerRates: new OwnerRates(foundation),
    memory: new QueuedMemory(queueMemory(settings), messageCollector(settings)),
    log,
    startedAt: scheduler.now,
    zoneDrops: new ZoneDrops(),
    drops: undefined,
    cluster: { reconciler: null },
    deadLetters: { keeper: null },
    digestBudget: new DigestBudget(counters),
    pendingEnds: new PendingEnds(scheduler, made.wheel),
    clientHooks: { connecting: null, subscribing: null },
    presence: sys.presence ? new ClientPresence({ ...presence, prefix: nodePrefix(node.name) }) : null
  }
}

/**
 * Makes the streams of the node. restoreFromStore.ts reads them back, and a reload gives them new settings. The work of
 * readers ends with the scope.
 */
const startStreams = Effect.fnUntraced(function* (
  { access, foundation: { clock, ledger, log, settings }, store: { budget, engine, journal } }: CoreNeeds,
  router: Router
) {
  const { removals, tenants } = access.builtIn
  const run = yield* FiberSet.makeRuntime()
  const reportDefect = (cause: Cause.Cause<never>) =>
    Effect.sync(() =>
      Cause.hasDies(cause) && log.error("stream: a reader has crashed", { defect: Cause.pretty(cause) }, defect)
    )
  const fork = (work: Effect.Effect<void>) => {
    const fiber = run(Effect.catchCause(work, reportDefect))
    return () => fiber.interruptUnsafe()
  }
  // oxlint-disable-next-line no-restricted-properties -- The timestamps of streams are calendar time.
  const clocks = { now: () => Date.now(), steadyNow: () => clock.now(), downtimes: clock.downtimes }
  const onExpired = (bytes: number) => budget.willFree(bytes)
  const limits = { ledger, memoryLimit: queueMemory(settings), onExpired, removals, tenants }
  const streams = new Streams({ ...clocks, ...limits, node: settings.node.name, router, journal, engine, log, fork })
  tenants.changed.listen(({ before }) => before && streams.ofTenants.follow(keyOfTenant(before)))
  removals.learned.listen((of) => of === "tenant" && streams.topics.forget())
  return streams
})

/** Deletes old messages, and lets readers look for nodes that have come back. */
const maintainStreams = ({ scheduler, streams, wheel }: ConnectionServices): Effect.Effect<never> => {
  let ranAt = -Infinity
  const dueAt = () => nextBeat(scheduler.now + 500, 1_000)
  const nextSecond = Effect.callback<void>((resume) => {
    const onTimer = (): void => {
      // Without streams, only their remains need a look.
      if (streams.isUnused && scheduler.now - ranAt < 60_000) return wheel.reschedule(timer, dueAt())
      ranAt = scheduler.now
      resume(Effect.void)
    }
    const timer = wheel.schedule(dueAt(), { onTimer, neededAt: streams.isUnused ? Infinity : 0 })
    return Effect.sync(() => wheel.cancel(timer))
  })
  return Effect.forever(Effect.andThen(nextSecond, Effect.sync(() => streams.onSecond())))
}

/** Runs the deadlines and the regular checks. One pause of the whole process is not an overload. */
const runClock = (
  ticker: Ticker,
  { clusteredNode, foundation: { overload, slowActors }, store: { clock } }: CoreNeeds,
  { bans, counters, log, memory }: ConnectionServices
): Effect.Effect<never> => {
  let wasPause = false
  return ticker.run({
    tick: (now, late, isPause) => {
      counters.times.eventLoopDelay.record(late)
      overload.tick(now, isPause && !wasPause ? 0 : late)
      wasPause = isPause
      bans.tick(now)
      memory.tick(now)
      log.settle()
      slowActors.tick(now)
      clock.tick(log)
    },
    needsEachTick: () => clusteredNode !== undefined || overload.isReached || memory.needsEachTick
  })
}
