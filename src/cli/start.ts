// `emqttd` without a subcommand: starts the broker, reloads its settings on SIGHUP, and stops it on a signal. The
// command line loads this file only to start a broker, so `--help` and `check` stay fast. SIGINT and SIGTERM always
// cause a graceful shutdown, also during the start. That takes at most node.shutdown_timeout. A second SIGINT ends the
// process at once.
import { Deferred, Effect, type Scope } from "effect"
import type { Broker, StartOptions } from "../app/Broker.ts"
import { AwaitWorkers } from "../app/cluster/meetWorkers.ts"
import { OnMigration } from "../app/store/OnMigration.ts"
import { runtimeName } from "../base/platform/runtimeName.ts"
import { onSignals } from "../base/platform/Signals.ts"
import { hostPort } from "../base/platform/Tcp.ts"
import { usedMemory } from "../base/platform/usedMemory.ts"
import { SetOnce } from "../base/std/hooks.ts"
import { claimDataDirectory } from "../base/terminal/dataDirectory.ts"
import { ExitCode, exitWith, orExit } from "../base/terminal/Exit.ts"
import { printNotice } from "../base/terminal/printNotice.ts"
import { SumCheck } from "../broker/session/memoryGuard.ts"
import { serviceEnvironment } from "../config/environment.ts"
import { isWebSocketType } from "../config/listenerTypes.ts"
import { filesOf, type LoadedSettings, type SettingsInvalid } from "../config/loadSettings.ts"
import { hasSecret, nodeNameOf } from "../config/nodeAddresses.ts"
import { secretFileWarnings } from "../config/secretFileWarnings.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { AnonymousAccess, Settings } from "../config/Settings.ts"
import type { ClusteredNode } from "../manage/cluster/ClusteredNode.ts"
import type { NodeSettings } from "../manage/config/stored/NodeSettings.ts"
import { type HostProgram, noProgram } from "../manage/feature/HostProgram.ts"
import type { HealthListener } from "../manage/health/nodeHealth.ts"
import type { Engine } from "../store/Engine.ts"
import { changeLogLevel, logLayer, logTail } from "./logLayer.ts"
import { previewReload, reloadSettings } from "./reloadSettings.ts"
import { extendingStart, type Systemd, systemd } from "./systemd.ts"
import { fitStoresToWorkers } from "./workers/fitStoresToWorkers.ts"
import { reportMemory } from "./workers/memorySum.ts"
import {
  askParentToRestart,
  awaitOtherWorkers,
  endWithParent,
  hearOfAllWorkers,
  hearOfFailures,
  tellParent,
  tellParentOfHealth,
  tellParentOfMigration
} from "./workers/WorkerProcess.ts"

/** The running broker as this file needs it. app/startNode.ts returns one. */
export interface RunningBroker {
  readonly addresses: Broker["addresses"]
  readonly httpAddresses: Broker["httpAddresses"]
  /** The settings in force, with the stored ones. */
  readonly currentSettings: Settings
  readonly nodeSettings: Pick<NodeSettings, "inForce" | "noteReload" | "previewReload" | "reload">
  /** Makes a link that logs a browser in. Fails if no browser can reach the broker. */
  readonly loginLink: Effect.Effect<{ readonly url: string }, unknown>
  /** Calls the listener now, and after each change. */
  readonly followHealth: (listener: HealthListener) => void
  /** Fails when a part of the broker has crashed too often. */
  readonly run: Effect.Effect<never, unknown>
  readonly engine?: Pick<Engine, "whenLost"> | undefined
  readonly clusteredNode?: Pick<ClusteredNode, "whenExpelled"> | undefined
}

/** Why the broker did not start: one line for the operator, and the exit code. */
export interface BrokerFailure {
  readonly message: string
  readonly exitCode: number
}

/**
 * Calls `offerShutdown` as soon as the broker can get messages. Its argument disconnects the clients and writes state to
 * disk. The end of the scope frees the rest.
 */
export type StartBroker = (
  loaded: LoadedSettings,
  options: Required<StartOptions>
) => Effect.Effect<RunningBroker, BrokerFailure, Scope.Scope>

const anonymousClients: { readonly [Access in AnonymousAccess]: string } = {
  loopback: "from loopback only",
  anywhere: "from anywhere",
  nowhere: "refused"
}

interface Launch<R> {
  readonly loaded: LoadedSettings
  /** Reads the settings again from the same sources as `loaded`. */
  readonly again: Effect.Effect<LoadedSettings, SettingsInvalid, R>
  /** Waits for a SIGHUP. */
  readonly hangUp: Effect.Effect<void>
  readonly onReady?: () => void
  readonly version: string
}

/** Succeeds when the broker has stopped for a restart. */
export const start = <R>(startBroker: StartBroker, { again, hangUp, loaded, onReady, version }: Launch<R>) => {
  const { settings } = loaded
  const stopMillis = settings.node.shutdownDelayMillis + settings.node.shutdownTimeoutMillis
  let shutdown: Effect.Effect<void> | undefined
  return Effect.gen(function* () {
    yield* leaveOnSecondInterrupt(stopMillis)
    const isWorker = settings.node.worker > 0
    if (isWorker) endWithParent()
    const restart = yield* Deferred.make<void>()
    const reloads = new SetOnce<Reloads>()
    const program = programOf(isWorker, restart, reloads)
    const isSumHigh = isWorker ? reportMemory(process, usedMemory()) : undefined
    const directory = yield* claimDataDirectory(settings.node.dataDir, isWorker)
    if (!isWorker) yield* fitStoresToWorkers(loaded)
    // A warning may name the cause of a failed start, such as quotes around the password of the database.
    const logWarnings = () => Effect.forEach(loaded.warnings, (warning) => Effect.logWarning(warning))
    const starting = startBroker(loaded, { program, offerShutdown: (offered) => shutdown = offered })
    const broker = yield* orExit(Effect.tapError(starting, logWarnings))
      .pipe(
        Effect.raceFirst(Deferred.await(restart)),
        Effect.provideService(OnMigration, isWorker ? tellParentOfMigration : extendingStart(serviceEnvironment())),
        Effect.provideService(SumCheck, isSumHigh),
        Effect.provideService(AwaitWorkers, awaitOtherWorkers)
      )
    if (!broker) return yield* stop(shutdown ?? Effect.void, stopMillis)
    changeLogLevel(broker.currentSettings.log.level)
    yield* logStart(broker, directory)
    const manager = yield* systemd(isWorker ? withoutManager : serviceEnvironment())
    const { previewReload, reload } = yield* reloadsOf(broker, manager, loaded, again)
    reloads.set({ previewReload, reload })
    broker.followHealth(isWorker ? tellParentOfHealth : manager.showHealth)
    yield* manager.ready(`${nodeNameOf(settings)} listens`)
    yield* Effect.logInfo(`emqttd ${version} is ready`, {
      node: nodeNameOf(settings),
      milliseconds: Math.round(performance.now()),
      runtime: runtimeName
    })
    if (isWorker) tellParent()
    onReady?.()
    // Only the first worker listens for HTTP.
    if (process.stderr.isTTY && settings.node.worker <= 1) yield* showLoginLink(broker)
    yield* broker.run.pipe(
      Effect.catchCause((cause) =>
        Effect.andThen(Effect.logFatal("the broker cannot continue and stops", cause), exitWith(ExitCode.Crash, []))
      ),
      Effect.raceFirst(exitWithoutStore(broker)),
      // A reload ends before the shutdown begins, so it cannot open a listener again.
      Effect.raceFirst(Effect.forever(Effect.andThen(hangUp, reload))),
      Effect.raceFirst(Deferred.await(restart)),
      Effect.onInterrupt(() => manager.stopping)
    )
    yield* manager.reloading
    yield* stop(shutdown ?? Effect.void, stopMillis)
  }).pipe(
    Effect.onInterrupt(() => shutdown === undefined ? Effect.void : stop(shutdown, stopMillis)),
    Effect.annotateLogs(settings.node.worker > 0 ? { worker: settings.node.worker } : {}),
    Effect.scoped,
    Effect.provide(logLayer(settings.log))
  )
}

type Reloads = Pick<HostProgram, "previewReload" | "reload">

/** It refuses reloads until the broker has started. */
const programOf = (isWorker: boolean, restart: Deferred.Deferred<void>, reloads: SetOnce<Reloads>): HostProgram => ({
  restart: isWorker ? askParentToRestart : () => Deferred.doneUnsafe(restart, Effect.void),
  hasAllWorkers: isWorker ? hearOfAllWorkers() : () => true,
  isWorkerFailing: isWorker ? hearOfFailures() : () => false,
  changeLogLevel,
  logTail,
  reload: Effect.suspend(() => (reloads.value ?? noProgram).reload),
  previewReload: Effect.suspend(() => (reloads.value ?? noProgram).previewReload)
})

const reloadsOf = Effect.fnUntraced(function* <R>(
  { nodeSettings }: RunningBroker,
  manager: Systemd,
  loaded: LoadedSettings,
  again: Launch<R>["again"]
) {
  // A request of the API runs without the logger of this fiber.
  const context = yield* Effect.context<R>()
  const readAgain = Effect.provideContext(again, context)
  return {
    previewReload: Effect.suspend(() =>
      previewReload((next) => nodeSettings.previewReload(next), nodeSettings.inForce.base, readAgain)
    ),
    reload: reloadSettings((next) => nodeSettings.reload(next), manager, loaded, readAgain).pipe(
      Effect.tap(({ faults }) => Effect.sync(() => nodeSettings.noteReload(faults))),
      Effect.provideContext(context)
    )
  }
})

/** Says where the settings come from, who may connect, and where the broker listens. */
const logStart = Effect.fnUntraced(function* (broker: RunningBroker, directory: string) {
  const settings = broker.currentSettings
  const { loaded, revision } = broker.nodeSettings.inForce
  yield* Effect.logInfo(`settings: ${filesOf(loaded).join(", ") || "defaults, no file"}`)
  if (revision.number > 0) yield* Effect.logInfo(`stored settings: revision ${revision.number}`)
  for (const warning of [...loaded.warnings, ...yield* secretFileWarnings(settings)]) yield* Effect.logWarning(warning)
  yield* Effect.logInfo(`data: ${directory}`)
  const { links } = settings.authentication
  if (links.join() !== "anonymous") {
    yield* Effect.logInfo(`authentication: ${links.join(", ")} (authentication.links)`)
  }
  yield* Effect.logInfo(
    links.includes("anonymous")
      ? `anonymous clients: ${anonymousClients[settings.access.anonymous]} (access.anonymous)`
      : "anonymous clients: refused (authentication.links)"
  )
  for (const { authentication, enabled, name } of settings.listeners) {
    if (enabled && authentication.length > 0) {
      yield* Effect.logInfo(`authentication: ${authentication.join(", ")} (listeners.${name}.authentication)`)
    }
  }
  for (const { address, name, port, type } of broker.addresses) {
    const isWebSocket = isWebSocketType(type)
    const [path = ""] = isWebSocket ? [settings.listeners.find((one) => one.name === name)?.path ?? ""].flat() : []
    yield* Effect.logInfo(
      `listening: ${
        address.startsWith("unix:") ? `${type} ${address}` : `${type}://${hostPort(address, port)}${path}`
      } (listeners.${name})`
    )
  }
  for (const { address, isEncrypted, port, setting } of broker.httpAddresses) {
    const scheme = isEncrypted ? "https" : "http"
    const url = address.startsWith("unix:") ? `${scheme} ${address}` : `${scheme}://${hostPort(address, port)}`
    yield* Effect.logInfo(`listening: ${url} (${setting})`)
  }
  if (hasSecret(settings.cluster) && !isClustered(settings.cluster)) {
    yield* Effect.logWarning(
      "the cluster has a secret, but this node is in no cluster. To use one, set cluster.peers, cluster.listen or cluster.discovery."
    )
  }
  if (broker.addresses.length === 0) yield* Effect.logWarning("no client can connect: no listener is enabled")
})

/** A broker that has lost its store has outdated sessions in its memory. Only a restart makes it useful again. */
const exitWithoutStore = ({ clusteredNode, engine }: RunningBroker) =>
  Effect.catch(
    Effect.raceFirst(engine?.whenLost ?? Effect.never, clusteredNode?.whenExpelled ?? Effect.never),
    ({ message }) =>
      Effect.andThen(
        Effect.logFatal("the broker has lost its store and stops", { reason: message }),
        exitWith(ExitCode.InputOutput, [])
      )
  )

/** Only for the person at the terminal. The link must not get into a log. */
const showLoginLink = ({ loginLink }: RunningBroker) =>
  loginLink.pipe(
    Effect.map(({ url }) => printNotice(`\nOpen this link in a browser. It works once, within ten minutes:\n${url}\n`)),
    Effect.ignore
  )

/** A worker does not talk to systemd. Its parent does that for the whole node. */
const withoutManager = { notifySocket: undefined, watchdogMillis: undefined }

const stop = Effect.fnUntraced(function* (shutdown: Effect.Effect<void>, timeoutMillis: number) {
  yield* Effect.logInfo("stopping: disconnecting clients and writing state to disk")
  const done = yield* Effect.interruptible(shutdown).pipe(Effect.timeoutOption(timeoutMillis))
  if (done._tag === "None") {
    yield* Effect.logWarning("stopped before the shutdown was complete: node.shutdown_timeout is over")
  } else yield* Effect.logInfo("stopped")
})

/**
 * At the first signal, runMain interrupts the main fiber. This handles a second signal and a shutdown that never ends.
 */
const leaveOnSecondInterrupt = (timeoutMillis: number) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      let signals = 0
      return onSignals(["SIGINT", "SIGTERM"], (signal) => {
        signals++
        if (signals > 1 && signal === "SIGINT") process.exit(ExitCode.Interrupted)
        if (signals > 1) return
        // A finalizer that hangs must not keep the process alive. It gets one second more than the shutdown of the
        // clients.
        setTimeout(() => {
          console.error("emqttd: exiting although the shutdown is not complete: node.shutdown_timeout is over")
          process.exit(ExitCode.Crash)
        }, timeoutMillis + 1000).unref()
      })
    }),
    (stopListening) => Effect.sync(stopListening)
  )
