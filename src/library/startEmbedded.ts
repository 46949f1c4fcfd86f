// Starts a broker inside the host program, and gives it the object that stands for it. It is to the library
// what cli/start.ts is to the command.
// Each broker has its own scope, log and functions. Whether the start fails, the broker crashes or the
// host program closes it, the scope ends, and then nothing keeps the process alive. Nothing here ends the process.
import { Cause, Clock, Duration, Effect, Exit, Layer, Logger, LogLevel, References, Scheduler, Scope } from "effect"
import { rm } from "node:fs/promises"
import { clearImmediate, clearTimeout, setImmediate, setTimeout } from "node:timers"
import type { Broker as Node } from "../app/Broker.ts"
import { ProgramParts } from "../app/ProgramParts.ts"
import { startNode } from "../app/startNode.ts"
import { hostPort, unixPath } from "../base/platform/hostPort.ts"
import { errorMessage } from "../base/std/errors.ts"
import { checkDataDirectory } from "../base/terminal/dataDirectory.ts"
import { ExitCode } from "../base/terminal/Exit.ts"
import { printNotice } from "../base/terminal/printNotice.ts"
import { formatterOf, levels, recordOf } from "../cli/logRecords.ts"
import { fitStores } from "../cli/workers/fitStoresToWorkers.ts"
import { sectionsOf } from "../config/Catalog.ts"
import { enabledHttpListeners } from "../config/httpListeners.ts"
import { isWebSocketType, type ListenerType } from "../config/listenerTypes.ts"
import { isJoining } from "../config/loadSettings.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { LogLevel as LevelSetting, Settings } from "../config/Settings.ts"
import { ProgramPlugin } from "../features/plugins/ProgramPlugin.ts"
import { IsEmbedded, noProgram } from "../manage/feature/HostProgram.ts"
import { LogTail } from "../manage/support/LogTail.ts"
import { fieldsText, type LogRecord } from "../metrics/logLines.ts"
import { brokerClosed, brokerError, Calls } from "./Calls.ts"
import { ClientListeners } from "./ClientListeners.ts"
import { HandedStreams, handleListener } from "./HandedStreams.ts"
import { functionAuthenticator, functionPlugin, FunctionRules } from "./hostFunctions.ts"
import type { Broker, BrokerError, BrokerOptions } from "./LibraryApi.ts"
import { OwnPublisher } from "./OwnPublisher.ts"
import { ownReceipts } from "./ownReceipts.ts"
import { type ReadOptions, readOptions } from "./readOptions.ts"
import { subscribeOwn } from "./subscribeOwn.ts"

export const startEmbedded = async (given: BrokerOptions): Promise<Broker> => {
  const options = readOptions(given)
  const { authenticate, authorize, onError, onMessage } = options.functions
  const calls = new Calls(onError, options.loaded.settings.authentication.timeoutMillis)
  const log = new EmbeddedLog(options, calls)
  const streams = new HandedStreams()
  const parts = Layer.succeed(ProgramParts, {
    authenticator: authenticate && functionAuthenticator(authenticate, calls),
    accessRules: authorize && new FunctionRules(authorize, calls),
    transports: new Map([[handleListener, streams]])
  })
  const plugin = Layer.succeed(ProgramPlugin, onMessage && functionPlugin(onMessage, calls))
  const services = Layer.mergeAll(log.layer, parts, plugin, Layer.succeed(IsEmbedded, true), realClock)
  const scope = Scope.makeUnsafe()
  const run = <A, E>(effect: Effect.Effect<A, E, Scope.Scope>) =>
    Effect.runPromiseExit(effect.pipe(Scope.provide(scope), Effect.provide(services)), { scheduler: realScheduler })
  const free = async (): Promise<void> => {
    const freed = await run(Scope.close(scope, Exit.void))
    calls.close()
    if (Exit.isFailure(freed)) calls.report(failure("broker_error", "the broker has not closed cleanly", freed.cause))
  }

  const started = await run(start(options, log))
  if (Exit.isFailure(started)) {
    await free()
    throw startFailure(started.cause)
  }
  const { node, receipts } = started.value
  const publisher = new OwnPublisher(node)
  const listeners = new ClientListeners(node.observers, calls)
  node.services.log.alerts.announced.listen(listeners.alertChanged)

  let isClosing = false
  let askToClose = () => {}
  const asked = new Promise<void>((resolve) => askToClose = resolve)
  const closed = run(live(node, asked, publisher)).then(async (end) => {
    isClosing = true
    publisher.close()
    await free()
    if (Exit.isSuccess(end)) return
    const error = failure("crashed", "the broker cannot continue and has closed", end.cause)
    calls.report(error)
    throw error
  })
  // A crash is reported above. It must not end the process as an unhandled rejection.
  const over = closed.catch(() => {})
  const close = (): Promise<void> => {
    isClosing = true
    askToClose()
    return over
  }

  return {
    ...listenerUrls(node),
    publish: (topic, payload, options = {}) =>
      isClosing ? Promise.reject(brokerClosed()) : publisher.publish(topic, payload, options),
    ...ownReceipts({ node, publisher, calls, receipts, isClosing: () => isClosing }),
    subscribe: (topicFilter, handler) => {
      if (isClosing) throw brokerClosed()
      return subscribeOwn(node.services, calls, topicFilter, handler)
    },
    on: (name, listener) => listeners.on(name, listener),
    handle: (stream, from) => streams.handle(stream, from),
    close,
    closed,
    [Symbol.asyncDispose]: close
  }
}

const start = Effect.fnUntraced(function* ({ isTemporary, loaded: given }: ReadOptions, log: EmbeddedLog) {
  let loaded = given
  const { settings, warnings } = loaded
  for (const warning of warnings) yield* Effect.logWarning(warning)
  if (!isTemporary || mayWriteFiles(settings)) {
    const directory = yield* checkDataDirectory(settings.node.dataDir)
    if (isTemporary) {
      yield* Effect.addFinalizer(() => Effect.promise(() => rm(directory, { recursive: true, force: true })))
    }
    if (isJoining(loaded)) {
      const { prepareMembership } = yield* Effect.promise(() => import("../cli/prepareMembership.ts"))
      loaded = yield* prepareMembership(loaded)
    }
    yield* fitStores(loaded)
  }
  const node = yield* startNode(loaded, {
    program: { ...noProgram, logTail: log.tail, changeLogLevel: (level) => log.level = level }
  })
  log.level = node.currentSettings.log.level
  const [load] = node.features.flatMap(({ management }) => management?.programReceipts ?? [])
  return { node, receipts: load && (yield* Effect.promise(() => load(node))) }
})

/** These parts have small files even if the store has none. The HTTP API can add a bridge. */
const mayWriteFiles = (settings: Settings): boolean =>
  isClustered(settings.cluster) || enabledHttpListeners(settings).length > 0 ||
  sectionsOf(settings).some(([name, { keepsFiles }]) => keepsFiles && Object.keys(settings[name]).length > 0)

/** Runs until the host program asks for the end, then shuts the broker down. Fails if the broker cannot continue. */
const live = Effect.fnUntraced(function* (node: Node, asked: Promise<void>, publisher: OwnPublisher) {
  // A broker that has lost its store has outdated sessions in its memory.
  const losses = [node.engine?.whenLost ?? Effect.never, node.clusteredNode?.whenExpelled ?? Effect.never]
  yield* Effect.raceAllFirst([Effect.promise(() => asked), node.run, ...losses])
  const { shutdownDelayMillis, shutdownTimeoutMillis } = node.currentSettings.node
  yield* Effect.timeoutOption(Effect.promise(() => publisher.finish()), shutdownTimeoutMillis)
  const done = yield* Effect.timeoutOption(node.shutdown, shutdownDelayMillis + shutdownTimeoutMillis)
  if (done._tag === "None") {
    yield* Effect.logWarning("stopped before the shutdown was complete: node.shutdown_timeout is over")
  }
})

/** Only a defect is passed on as the cause, for its stack. The broker's own failures are internal. */
const failure = (code: BrokerError["code"], what: string, cause: Cause.Cause<{ readonly message: string }>) => {
  const defect = cause.reasons.find(Cause.isDieReason)?.defect
  const reason = cause.reasons.find(Cause.isFailReason)?.error.message ?? errorMessage(Cause.squash(cause))
  return brokerError(code, `${what}: ${reason}`, { cause: defect })
}

const startFailure = (cause: Cause.Cause<{ readonly message: string; readonly exitCode?: number }>): BrokerError => {
  const found = Cause.findErrorOption(cause)
  if (found._tag === "None") return failure("start_failed", "the broker cannot start", cause)
  const { exitCode, message } = found.value
  return brokerError(exitCode === ExitCode.Configuration ? "settings_invalid" : "start_failed", message)
}

/**
 * The log of one broker in the host program. Its lines go to `onLog`, or to stderr if the settings have the table
 * `log`, or nowhere. A line with the level "error" reaches the host program as an error too, because the
 * broker then needs help.
 */
class EmbeddedLog {
  /** The last lines, for the diagnostics of the management API. */
  readonly tail = new LogTail()
  /** The lowest level that is logged. A stored setting can change it. */
  level: LevelSetting
  private readonly calls: Calls
  private readonly write: (record: LogRecord) => void

  constructor(options: ReadOptions, calls: Calls) {
    this.level = options.loaded.settings.log.level
    this.calls = calls
    this.write = writerOf(options, calls)
  }

  get layer(): Layer.Layer<never> {
    const logger = Logger.make<unknown, void>((options) => this.take(options))
    return Layer.mergeAll(Logger.layer([logger]), Layer.succeed(References.MinimumLogLevel, "All"))
  }

  private take(options: Logger.Options<unknown>): void {
    if (!LogLevel.isGreaterThanOrEqualTo(options.logLevel, levels[this.level])) return
    const record = recordOf(options)
    this.tail.add(record)
    this.write(record)
    if (!LogLevel.isGreaterThanOrEqualTo(options.logLevel, "Error")) return
    this.calls.report(brokerError("broker_error", record.message + fieldsText(record.fields)))
  }
}

const writerOf = ({ functions: { onLog }, loaded, wantsLog }: ReadOptions, calls: Calls): EmbeddedLog["write"] => {
  if (onLog !== undefined) {
    return ({ fields, level, message }) =>
      calls.tell("onLog", onLog, { level, message, fields: Object.fromEntries(fields) })
  }
  if (!wantsLog) return () => {}
  const format = formatterOf(loaded.settings.log.format)
  return (record) => printNotice(format(record))
}

const schemes: { readonly [Type in ListenerType]: string } = { tcp: "mqtt", tls: "mqtts", ws: "ws", wss: "wss" }

/** A client cannot connect to "all addresses". */
const reachable: ReadonlyMap<string, string> = new Map([["0.0.0.0", "127.0.0.1"], ["::", "::1"]])

/** A Unix socket has the form that MQTT.js reads. */
const urlOf = (scheme: string, { address, port }: { readonly address: string; readonly port: number }, path: string) =>
  unixPath(address) === undefined
    ? `${scheme}://${hostPort(reachable.get(address) ?? address, port)}${path}`
    : `${scheme}+unix://${unixPath(address)}`

/** Makes the URLs at which clients on this machine reach a broker. */
const listenerUrls = (node: Node): Pick<Broker, "httpUrl" | "port" | "url" | "urls"> => {
  const open = node.currentSettings.listeners.flatMap(({ name, path, type }) => {
    const bound = node.addresses.find((one) => one.name === name)
    if (bound === undefined || name === handleListener) return []
    const [first = ""] = isWebSocketType(type) ? [path].flat() : []
    return [{ name, port: bound.port, url: urlOf(schemes[type], bound, first) }]
  })
  const [http] = node.httpAddresses
  return {
    url: open[0]?.url ?? "",
    port: open[0]?.port ?? 0,
    urls: Object.fromEntries(open.map(({ name, url }) => [name, url])),
    httpUrl: http && urlOf(http.isEncrypted ? "https" : "http", http, http.path)
  }
}

/** A timer fires at once if it is set for longer. */
const longestTimerMillis = 2 ** 31 - 1

const sleep = (millis: number): Effect.Effect<void> =>
  millis <= 0 ? Effect.yieldNow : millis === Infinity ? Effect.never : Effect.callback((resume) => {
    const rest = millis > longestTimerMillis ? sleep(millis - longestTimerMillis) : Effect.void
    const timer = setTimeout(() => resume(rest), Math.min(millis, longestTimerMillis))
    return Effect.sync(() => clearTimeout(timer))
  })

const clock: Clock.Clock = Object.assign(Object.create(Clock.Clock.defaultValue()), {
  sleep: (duration: Duration.Duration) => sleep(Duration.toMillis(duration))
})

/**
 * Lets the fibers of a broker use the timers of `node:timers`. Effect would use the global ones, which the host
 * program's tests often replace with fake ones. Then `close` would wait for ever.
 */
const realScheduler = new Scheduler.MixedScheduler("async", (task) => {
  const immediate = setImmediate(task)
  return () => clearImmediate(immediate)
})

const realClock = Layer.succeed(Clock.Clock, clock)
