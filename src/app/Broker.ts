// The broker. `Broker.start` goes through the phases of a start in their order. When the scope of the start ends, all
// parts end, the last one first. If one part crashes, the clients of the other parts are not disturbed.
import { Data, Deferred, Effect, type Scope } from "effect"
import { checkSsoFiles } from "../features/sso/readSsoFiles.ts"
import { LoginLinks } from "../access/keys/LoginLinks.ts"
import type { RulesInvalid } from "../access/rules/loadRules.ts"
import { type LoadedSettings, withoutSources } from "../config/loadSettings.ts"
import { nodeNameOf } from "../config/nodeAddresses.ts"
import { openTelemetrySettings } from "../features/telemetry/openTelemetry.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { Settings } from "../config/Settings.ts"
import type { ConnectionServices } from "../broker/connection/ConnectionServices.ts"
import type { Listeners } from "../broker/listener/Listeners.ts"
import type { Overload } from "../broker/listener/Overload.ts"
import { alertChecks } from "../manage/health/alertChecks.ts"
import { monitorOf } from "../manage/health/AlertMonitor.ts"
import { announceAlerts } from "../manage/health/announceAlerts.ts"
import { StoredAlerts } from "../features/alerts/StoredAlerts.ts"
import { type ClusteredNode, isOutOfCluster, leavingReason, RecoveryDetails } from "../manage/cluster/ClusteredNode.ts"
import { hasHadStored, readDeferredHttp } from "../manage/config/stored/appliedFile.ts"
import { NodeSettings } from "../manage/config/stored/NodeSettings.ts"
import { SettingsPeers } from "../manage/config/stored/SettingsPeers.ts"
import type { LoginLink } from "../manage/dashboard/api.ts"
import { makeLoginLink } from "../manage/dashboard/makeLoginLink.ts"
import { deviceLabelKind } from "../features/devices/DeviceLabel.ts"
import { Devices } from "../features/devices/Devices.ts"
import { StoredDevices } from "../features/devices/StoredDevices.ts"
import { Refused } from "../manage/errors.ts"
import type { Reloaded } from "../manage/node/api.ts"
import { startPurge } from "../manage/removal/purge.ts"
import { lazyApi } from "../manage/server/lazyApi.ts"
import type { HttpAddress } from "../manage/server/localUrl.ts"
import { type BuiltInAccess, type HostProgram, type ManagedNode, noProgram } from "../manage/server/ManagedNode.ts"
import { recordersOf } from "../manage/server/recorders.ts"
import { adminSocketPath, claimAdminSocket, startAdmin } from "../manage/server/socket.ts"
import type { Counters } from "../metrics/Counters.ts"
import { setupProblem, upkeepFailed } from "../metrics/generalAlerts.ts"
import type { IntensityExceeded, Supervisor, TreeNode } from "../base/otp/Supervisor.ts"
import { DelayedPublisher } from "../broker/publish/delayed/DelayedPublisher.ts"
import type { Sessions } from "../broker/session/Sessions.ts"
import type { Engine, OpenEngine } from "../store/Engine.ts"
import { lockReason, type Losses } from "../store/Losses.ts"
import { type NodeState, recordState, watchedTopicsKind, watchStateKind } from "../store/StoredState.ts"
import { clientRecheck, countRevoked, recheckClients } from "./access/recheckClients.ts"
import { type AccessControl, readAccessRules, startAccess } from "./access/startAccess.ts"
import { type Backups, makeBackups } from "../features/backups/schedule/makeBackups.ts"
import { meetPeers } from "./cluster/meetPeers.ts"
import { AwaitWorkers, meetWorkers } from "./cluster/meetWorkers.ts"
import { type Extensions, listExtensions, startExtensions } from "./extensions.ts"
import { features } from "./features.ts"
import { startHomeAssistant } from "../features/homeAssistant/startHomeAssistant.ts"
import { HttpListeners, lazySite } from "./http/HttpListeners.ts"
import { loadKeysFile } from "./http/loadKeysFile.ts"
import { NodeHealth } from "./http/NodeHealth.ts"
import { startAccessTokens } from "../features/sso/startAccessTokens.ts"
import { LiveSettings } from "../manage/config/LiveSettings.ts"
import { makeFoundation, withSettings } from "./makeFoundation.ts"
import { makeListeners } from "./makeListeners.ts"
import { ProgramParts } from "./ProgramParts.ts"
import { startRenewal } from "../features/certificates/renewal/startRenewal.ts"
import { CatchUp } from "./settings/CatchUp.ts"
import { loadStoredSettings, type StoredAtStart } from "./settings/loadStoredSettings.ts"
import { Shutdown } from "./Shutdown.ts"
import { type Core, type CoreParts, startCore } from "./startCore.ts"
import { startHeartbeat } from "../features/alerts/channels/startHeartbeat.ts"
import { startSystemTopics } from "./startSystemTopics.ts"
import { startUsage } from "../features/tenants/usage/startUsage.ts"
import { startWatches } from "../features/devices/watches/startWatches.ts"
import { openStore } from "./store/openStore.ts"
import { restoreFromStore } from "./store/restoreFromStore.ts"
import { reportDisplacedFiles } from "./store/reportDisplacedFiles.ts"
import { AdoptedAt } from "./store/StoredClock.ts"
import type { NodeApi } from "../manage/server/NodeApi.ts"

/**
 * `message` is one line for the operator. The process ends with `exitCode`: 69 for an address, 74 for a file or a disk,
 * 78 for a setting.
 */
export class BrokerStartFailed extends Data.TaggedError("BrokerStartFailed")<{
  readonly message: string
  readonly exitCode: number
}> {}

/** The parts that the phases of a start have made. */
interface BrokerParts extends CoreParts {
  readonly backups: Backups
  readonly extensions: Extensions
  readonly clusteredNode: ClusteredNode | undefined
  readonly catchUp: CatchUp
  readonly core: Core
  readonly devices: Devices
  readonly http: HttpListeners | undefined
  readonly listeners: Listeners
  readonly run: Effect.Effect<never, IntensityExceeded>
  readonly shutdown: Shutdown
  readonly state: NodeState
  readonly stored: StoredAtStart
}

/** A single node pays neither start-up time nor memory for the code of the cluster. */
const loadCluster = Effect.promise(async () => ({
  ...await import("./cluster/prepareNode.ts"),
  ...await import("./cluster/makeClusteredNode.ts")
}))

/** If a cluster node has no name, its name is made from its address. */
const withNodeName = (settings: Settings): Settings => ({
  ...settings,
  node: { ...settings.node, name: nodeNameOf(settings) }
})

/** Failures without an exit code are failures of files in the data directory. */
const startFailed = ({ exitCode = 74, message }: { readonly message: string; readonly exitCode?: number }) =>
  new BrokerStartFailed({ message, exitCode })

export class Broker {
  readonly features = features
  readonly api: NodeApi = lazyApi(this)
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly devices: Devices
  readonly counters: Counters
  /** Starts, stops and changes listeners by name. */
  readonly listeners: Listeners
  readonly overload: Overload
  /** The users and access rules in the node's own store. */
  readonly builtIn: BuiltInAccess
  readonly clusteredNode: ClusteredNode | undefined
  /** Undefined if nothing survives a restart. */
  readonly engine: Engine | undefined
  readonly state: NodeState
  readonly losses: Losses
  /**
   * Fails when a part has crashed too often, so that the process cannot go on. Callers may be interrupted while they
   * wait.
   */
  readonly run: Effect.Effect<never, IntensityExceeded>
  /** The open event streams of the HTTP API. */
  readonly streams: Shutdown["streams"]
  /** Disconnects the clients and writes state to disk. The end of the scope frees the rest. */
  readonly shutdown: Effect.Effect<void>
  /** Plugins, channels, message rules, bridges and Kafka sources, in the order in which they take settings. */
  readonly extensions: Extensions["all"]
  readonly plugins: Extensions["plugins"]
  readonly messageRules: Extensions["messageRules"]
  readonly bridges: Extensions["bridges"]
  readonly kafkaSources: Extensions["kafkaSources"]
  readonly notifier: Extensions["notifier"]
  /** The parts that follow the events of clients and messages. */
  readonly followers: Extensions["followers"]
  /** The stored settings, and the same on the other nodes. */
  readonly nodeSettings: NodeSettings
  readonly settingsPeers: SettingsPeers
  readonly catchUp: CatchUp
  readonly backupStatus: ManagedNode["backupStatus"]
  private readonly access: AccessControl
  private readonly root: Supervisor
  private readonly live: LiveSettings
  private readonly shutdownState: Shutdown
  /** Undefined in all workers but the first one. */
  private readonly http: HttpListeners | undefined
  /** One-time links that log browsers in. `emqttd ctl dashboard` makes them. */
  readonly loginLinks = new LoginLinks()
  /** The program that started the broker sets this, because it knows where the settings come from. */
  reloadSettings: Effect.Effect<Reloaded, Refused> = Effect.fail(
    new Refused({ message: "this broker cannot reload its settings" })
  )

  /** The program that started the broker also sets this field. */
  program: HostProgram = noProgram

  acmeStatus: ManagedNode["acmeStatus"] = () => undefined
  renewalFailures: ManagedNode["renewalFailures"] = () => []

  private constructor(parts: BrokerParts) {
    const { access, clusteredNode, core, extensions, http, listeners, run, shutdown, state, store, stored } = parts
    this.access = access
    this.extensions = extensions.all
    this.plugins = extensions.plugins
    this.messageRules = extensions.messageRules
    this.bridges = extensions.bridges
    this.kafkaSources = extensions.kafkaSources
    this.notifier = extensions.notifier
    this.followers = extensions.followers
    this.builtIn = access.builtIn
    this.clusteredNode = clusteredNode
    this.engine = store.engine
    this.state = state
    this.losses = store.losses
    this.http = http
    this.listeners = listeners
    this.overload = core.overload
    this.root = core.root
    this.run = run
    this.services = core.services
    this.counters = core.services.counters
    this.sessions = core.sessions
    this.devices = parts.devices
    this.live = core.live
    this.shutdown = shutdown.run
    this.shutdownState = shutdown
    this.streams = shutdown.streams
    this.catchUp = parts.catchUp
    this.backupStatus = parts.backups.status
    this.nodeSettings = new NodeSettings(this, stored)
    this.settingsPeers = new SettingsPeers(this.nodeSettings, clusteredNode)
    this.live.beforeChange(({ former, isReload, next: { log: { level } } }) =>
      Effect.sync(() => {
        // An administrator may have changed the level for a while.
        if (!isReload && level === former.log.level) return
        this.services.log.changeLevel(level)
        this.program.changeLogLevel(level)
      })
    )
  }

  /**
   * The broker listens when this returns. `openEngine` replaces the engine of `[store]`. A caller that interrupts the
   * start has to run the effect that `offerShutdown` has got, before it closes the scope. Stored settings apply only if
   * `given` has its sources.
   */
  static readonly start = Effect.fn("Broker.start")(
    function* (
      given: LoadedSettings | Settings,
      openEngine?: OpenEngine,
      offerShutdown?: (shutdown: Effect.Effect<void>) => void
    ) {
      const base = "settings" in given ? given : withoutSources(given)
      const ofFile = withNodeName(base.settings)
      // A second broker on the same data directory fails here.
      const adminSocket = adminSocketPath(ofFile)
      if (adminSocket !== undefined) yield* claimAdminSocket(adminSocket, ofFile.node.dataDir)
      const early = yield* makeFoundation(ofFile)
      // Errors in the files of access rules end the start before it touches the store. But a source of the file
      // may have its address among the stored settings.
      const earlyRules = (yield* hasHadStored(ofFile.node)) ? undefined : yield* readAccessRules(early)
      // Workers of one node share the ports of MQTT. The first one responds over HTTP for all.
      const hasHttp = ofFile.node.worker <= 1
      const keysInFile = hasHttp ? yield* loadKeysFile(ofFile) : []
      yield* checkSsoFiles(ofFile.sso)
      // Health checks are served from here on, because the recovery can take minutes.
      const health = new NodeHealth(early.clock.now)
      const deferred = yield* readDeferredHttp(ofFile.node.dataDir)
      const http = hasHttp ? yield* HttpListeners.open(early, health, deferred) : undefined

      // 1. Store, and the settings in it
      const store = yield* openStore(early, openEngine)
      const storedAlerts = yield* StoredAlerts.restore(early.log.alerts, store, early.clock)
      const stored = yield* loadStoredSettings(early, store, base, http)
      const hasStored = stored.usable.loaded !== base
      const foundation = hasStored ? withSettings(early, withNodeName(stored.usable.loaded.settings)) : early
      const { settings } = foundation
      const rules = earlyRules ?? (yield* readAccessRules(foundation))
      if (hasStored && rules === earlyRules) rules.inForce.authorization = yield* rules.read(settings)
      if ((hasStored || deferred.length > 0) && http !== undefined) yield* http.apply(settings)
      health.finished("store")

      // 2. Core
      const live = new LiveSettings(settings, foundation.log)
      const access = yield* startAccess(foundation, live, rules, store)
      foundation.log.explain.set((by) => access.builtIn.rules.texts.explain(by))
      access.builtIn.keys.useFile(keysInFile)
      http?.follow(live, access)
      const replicated = { ...access.builtIn, revisions: stored.revisions }
      const prepared = isClustered(settings.cluster)
        ? yield* (yield* loadCluster).prepareNode(foundation, store, replicated, (): Core => core)
        : undefined
      const coreParts = { foundation, live, store, access, clusteredNode: prepared }
      const core = yield* startCore(coreParts)
      const extensions = yield* listExtensions(coreParts, core, (...state): void => sys.bridgeChanged(...state))

      // 3. Recovery
      const recovery = yield* restoreFromStore(core, store, extensions)
      const devices = new Devices(core, access.builtIn.records.of(deviceLabelKind))
      core.services.clientHooks.observer = devices
      const storedDevices = new StoredDevices(devices, core.services, store, store.clock.stoppedAt)
      yield* storedDevices.state.restore
      health.finished("recovery")

      // 4. Cluster
      const sys = startSystemTopics(core, prepared)
      let started: Broker | undefined = undefined
      const needs = { store, replicated, devices, started: () => started }
      const clusteredNode = prepared && (yield* (yield* loadCluster).makeClusteredNode(prepared, core, needs))
      const parts = { ...coreParts, clusteredNode, devices, catchUp: new CatchUp(clusteredNode, store) }
      if (settings.node.worker > 0) yield* (yield* AwaitWorkers)(settings)
      if (clusteredNode !== undefined) yield* clusteredNode.connect
      const outboxes = clusteredNode?.outboxes ?? recordState(store, {})
      const state: NodeState = {
        ...recovery.state,
        outboxes,
        devices: storedDevices.state,
        // The watcher reads these records when it is loaded.
        watches: recordState(store, { [watchStateKind]: () => true, [watchedTopicsKind]: () => true }),
        settings: stored.state,
        access: access.builtIn.state
      }
      const shutdown = new Shutdown(core, clusteredNode)
      shutdown.onBegin.listen(storedDevices.onStop)
      offerShutdown?.(shutdown.run)
      yield* recovery.beginSessions
      // Nothing may give way for the space of expired sessions. Their ends are urgent tasks, so this one follows them.
      const spaceUsers = Object.values(state).flatMap(({ expendable }) => expendable ?? [])
      core.services.scheduler.enqueue({ run: () => store.budget.users.push(...spaceUsers) })
      health.joined(clusteredNode)
      yield* Effect.forkScoped(reportDisplacedFiles(store))
      health.watchStores(store, clusteredNode, settings)
      // This may record a change, which then has to reach the other nodes.
      access.builtIn.change(settings)

      // 5. Plugins, message rules and bridges
      yield* startExtensions(extensions, live, foundation.log)

      // 6. Listeners
      const listeners = yield* makeListeners(parts, core, shutdown)

      const run = yield* runTree(core.root)
      const backups = makeBackups(foundation, store, live)
      const broker = new Broker({ ...parts, backups, core, extensions, http, listeners, run, shutdown, state, stored })
      core.root.startChild(clientRecheck(broker, live))
      const { curves } = recordersOf(broker)
      started = broker
      clusteredNode?.serveApi(broker.settingsPeers.serve(broker.api.handler("refuse")))
      // A broker that adopts a store must not go on with the curves of the dead node.
      if (store.engine !== undefined && (yield* AdoptedAt) === undefined) {
        yield* curves.restore(store.engine, store.journal)
      }
      shutdown.onBegin.listen(() => clusteredNode?.state !== "left" && curves.save())
      if (clusteredNode !== undefined) {
        yield* meetWorkers(clusteredNode, settings)
        // A recovery broker has no listeners.
        if ((yield* AdoptedAt) === undefined) yield* meetPeers(clusteredNode, settings, core.services.log)
      }
      yield* broker.catchUp.run(broker)
      if ((yield* AdoptedAt) === undefined) yield* startUsage(broker, shutdown)
      yield* startPurge(broker)
      yield* listeners.startAll
      store.losses.whenUnlocked(() => startDelayedPublisher(core, clusteredNode, shutdown))
      yield* broker.nodeSettings.follow
      // A recovery broker runs no scans, but hands its topics over.
      yield* startWatches(broker, live, shutdown)
      if ((yield* AdoptedAt) === undefined && (yield* RecoveryDetails) === undefined) {
        if (settings.node.worker <= 1) yield* Effect.forkScoped(backups.run)
        const useNew = Effect.andThen(listeners.reloadCertificates, http?.reloadCertificates ?? Effect.void)
        Object.assign(broker, yield* startRenewal(broker, live, useNew))
        monitorOf(broker).afterRound.listen(announceAlerts(broker))
        monitorOf(broker).afterRound.listen(storedAlerts.saveDue)
        monitorOf(broker).afterRound.listen(yield* storedDevices.start)
        yield* monitorOf(broker).start(alertChecks)
        yield* extensions.startNotifier(broker, shutdown)
        yield* extensions.startKafkaSources(broker, shutdown)
        yield* startHeartbeat(broker.services, live)
        yield* startHomeAssistant(broker, live)
      }
      if (adminSocket !== undefined) yield* startAdmin(core.root, adminSocket, broker)
      if (http !== undefined) yield* http.serve(lazySite(broker, yield* startAccessTokens(broker, live)))
      health.closedBecause.set(() => broker.closedBecause)
      health.watchCertificates(broker)
      health.finished("listeners")
      if ((yield* ProgramParts).exportsTelemetry) yield* startTelemetry(broker)
      return broker
    },
    Effect.mapError(startFailed)
  )

  get currentSettings(): Settings {
    return this.live.current
  }

  get addresses(): ReturnType<Listeners["list"]> {
    return this.listeners.list().filter(({ status }) => status === "running")
  }

  /** Fails if no browser can reach this node. */
  get loginLink(): Effect.Effect<LoginLink, Refused> {
    return makeLoginLink(this)
  }

  get httpAddresses(): ReadonlyArray<HttpAddress> {
    return this.http?.addresses ?? []
  }

  /** Why a balancer should send no clients to this node, or undefined. */
  private get closedBecause(): string | undefined {
    if (this.shutdownState.isAnnounced) return "the broker shuts down"
    if (this.losses.isLocked) return lockReason
    if (this.catchUp.closedBecause !== undefined) return this.catchUp.closedBecause
    if (isOutOfCluster(this.clusteredNode)) return leavingReason
    if (this.addresses.length === 0) return "no MQTT listener is open"
    const { worker } = this.services.settings.node
    return worker > 0 && !this.program.hasAllWorkers() ? "other workers of this node have not started yet" : undefined
  }

  get connections(): number {
    return this.listeners.connections
  }

  /** Lists at most `limit` children of each supervisor below the root. */
  tree(limit = Infinity): TreeNode {
    return this.root.tree(limit)
  }

  /** Reads the access rules again, and applies them to connected clients too. */
  reloadRules(): Effect.Effect<void, RulesInvalid> {
    return Effect.gen({ self: this }, function* () {
      yield* this.access.replaceRules(this.live.current)
      yield* recheckClients(this, this.live.current)
      this.services.log.info("access rules read again", {})
    })
  }

  get isClosing(): boolean {
    return this.shutdownState.hasBegun
  }

  /**
   * Takes new settings while the broker runs: access rules, listeners, zones, and what applies to clients that connect
   * from now on. No connection or message is lost. Settings that need a restart keep their former values, and the log
   * names them.
   */
  reload(settings: Settings): Effect.Effect<Reloaded> {
    return this.live.change(withNodeName(settings), true)
  }

  /** Like `reload`, but for stored settings. It leaves out what only the file can set, such as plugins. */
  change(settings: Settings): Effect.Effect<Reloaded> {
    return this.live.change(withNodeName(settings), false)
  }

  countRevoked(next: Settings): Effect.Effect<number> {
    return this.access.authentication.tryOut(next).pipe(
      Effect.flatMap((chains) => countRevoked(this, next, chains)),
      Effect.scoped,
      // The former chains stay in force then.
      Effect.catchTag("AuthenticationInvalid", () => Effect.succeed(0))
    )
  }
}

/** Supervises the tree in the background. Returns an effect that fails when the root gives up. */
const runTree = Effect.fnUntraced(function* (
  root: Supervisor
): Effect.fn.Return<Effect.Effect<never, IntensityExceeded>, never, Scope.Scope> {
  const failed = yield* Deferred.make<never, IntensityExceeded>()
  yield* Effect.forkScoped(Effect.catch(root.run, (failure) => Deferred.fail(failed, failure)))
  return Deferred.await(failed)
})

/** Starts to publish the delayed messages. Plugins, message rules and listeners have to run by now. */
const startDelayedPublisher = (
  { root, services }: Core,
  clusteredNode: ClusteredNode | undefined,
  shutdown: Shutdown
): void => {
  const start = new DelayedPublisher({
    ...services,
    publish: services.rewriter.direct,
    isClosed: () => shutdown.hasBegun || clusteredNode?.state === "left"
  })
  root.startChild({ id: "delayed messages", kind: "worker", restart: "permanent", start })
}

/**
 * Starts the export to a collector of OpenTelemetry if the environment names one. Otherwise it loads nothing. An error
 * in the variables or in the exporter never keeps the broker from starting.
 */
const startTelemetry = (broker: ManagedNode): Effect.Effect<void, never, Scope.Scope> =>
  Effect.suspend(() => {
    const settings = openTelemetrySettings()
    if (settings === undefined) return Effect.void
    const { log } = broker.services
    for (const error of settings.errors) {
      log.warning("variable of OpenTelemetry ignored", { fault: error }, setupProblem)
    }
    return Effect.promise(() => import("../features/telemetry/exportTelemetry.ts")).pipe(
      Effect.flatMap(({ exportTelemetry }) => exportTelemetry(broker, settings)),
      // The text of the defect may contain a value, such as a password in OTEL_EXPORTER_OTLP_HEADERS.
      Effect.catchDefect((defect) =>
        Effect.sync(() =>
          log.error("OpenTelemetry export not started", {
            reason: defect instanceof Error ? defect.name : "unknown",
            remedy: "check the values of the variables OTEL_*"
          }, upkeepFailed)
        )
      )
    )
  })
