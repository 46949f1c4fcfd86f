// Manages all listeners of the node by name: starts, stops and changes them at run time. Used by the app at the start
// and on a reload, and by the admin API.
// Invariant: only one change runs at a time. A change of one listener does not affect clients of another, and a failed
// change leaves the listener as it was. If its former address cannot be opened again, the listener is closed.
import { Effect, Exit, Latch, Scope, Semaphore } from "effect"
import { nextQuietBeat } from "../../base/otp/beats.ts"
import { type CrashReport, Supervisor } from "../../base/otp/Supervisor.ts"
import type { Tcp, TcpListener } from "../../base/platform/Tcp.ts"
import { sumOf } from "../../base/std/collections.ts"
import { Signal } from "../../base/std/hooks.ts"
import {
  defaultListener,
  defaultWebSocketListener,
  type ListenerSettings,
  type Settings
} from "../../config/Settings.ts"
import { raisedBeside, setupProblem } from "../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { type ConnectionServices, zonedConnectionServices } from "../connection/ConnectionServices.ts"
import { worksByDefault } from "./alerts.ts"
import { bind } from "./bind.ts"
import type { Examination } from "./certificates/TlsSetup.ts"
import { Listener, type ListenerOptions } from "./Listener.ts"
import { shareOpenFiles, withinShares } from "./openFiles.ts"
import { ListenerFailed, plainTransport, type Transport, transportOf } from "./transport.ts"

export interface ListenersOptions extends Omit<ListenerOptions, "settings" | "supervisor" | "trust"> {
  /** Each listener has its own supervisor below this one. */
  readonly root: Supervisor
  readonly onCrash: (report: CrashReport) => void
  /** The listeners of these names open no port. They get their sockets from here. */
  readonly transports?: ReadonlyMap<string, Tcp> | undefined
  /** The number of files that this process may have open. */
  readonly openFileLimit: number
  /** How many of them the HTTP API may use. */
  readonly filesForHttp: number
}

/**
 * Time limit for the end of all connections of a closed listener, in ms. Each connection closes its client within this
 * time.
 */
const emptyMillis = 6_000

interface Running {
  readonly listener: Listener
  readonly supervisor: Supervisor
  /** The scope of the supervisor. Its end closes all connections. */
  readonly scope: Scope.Closeable
  transport: Transport
  bound: TcpListener
  boundScope: Scope.Closeable
}

export class Listeners {
  /** A file has changed a listener's trust, or the certificate of a connected client may have expired. */
  readonly onTrustChanged = new Signal()
  private readonly options: ListenersOptions
  private readonly oneAtATime = Semaphore.makeUnsafe(1)
  /** Opens with the first TLS listener. Before that, there are no files to poll. */
  private readonly hasTls = Latch.makeUnsafe(false)
  private settings: Settings
  private readonly running = new Map<string, Running>()
  /** Listeners that the operator has stopped. */
  private readonly stopped = new Set<string>()
  /** The reasons why listeners do not run as the settings say, by their names. */
  readonly failures = new Map<string, string>()

  private constructor(options: ListenersOptions) {
    this.options = options
    this.settings = options.services.settings
  }

  /** Opens no listener yet. The end of the scope closes all listeners. */
  static make(options: ListenersOptions): Effect.Effect<Listeners, never, Scope.Scope> {
    return Effect.acquireRelease(Effect.sync(() => new Listeners(options)), (listeners) => listeners.closeAll).pipe(
      Effect.tap((listeners) => Effect.forkScoped(listeners.watchCertificates))
    )
  }

  /** The workers of a node share their ports. */
  private bind(transport: Transport, listener: Listener, settings: ListenerSettings) {
    return bind(transport, listener, settings, this.settings.node.worker > 0, this.options.services.log)
  }

  /** Takes the certificates whose files have changed. */
  get reloadCertificates(): Effect.Effect<void> {
    return this.exclusively(Effect.gen({ self: this }, function* () {
      for (const running of [...this.running.values()]) {
        const former = running.transport.trust()
        yield* this.reloadOf(running, running.transport.reloadChanged)
        if (running.transport.trust() !== former || former?.takeExpiry() === true) this.onTrustChanged.emit()
      }
    }))
  }

  /** Polls the files instead of watching them. A poll also notices replaced links, which containers use. */
  private get watchCertificates(): Effect.Effect<never> {
    const poll = Effect.andThen(nextQuietBeat(this.options.services.scheduler), this.reloadCertificates)
    return Effect.andThen(this.hasTls.await, Effect.forever(poll))
  }

  /** All listeners of the settings, open or not. */
  list() {
    return this.settings.listeners.map(({ address, maxConnections, name, port, type }) => {
      const running = this.running.get(name)
      return {
        name,
        type,
        address: running?.bound.address ?? address,
        port: running?.bound.port ?? port,
        status: running === undefined ? "stopped" : "running",
        connections: running?.listener.connections.size ?? 0,
        maxConnections: Math.min(
          running?.listener.settings.maxConnections ?? maxConnections,
          this.options.overload.openFiles.connections
        )
      } as const
    })
  }

  /** The TLS set-ups of the open listeners. */
  get examined(): ReadonlyArray<Examination> {
    return [...this.running.values()].map(({ transport }) => transport.examined())
  }

  get open(): ReadonlyArray<Listener> {
    return [...this.running.values()].map(({ listener }) => listener)
  }

  /** Opens all enabled listeners that are not open yet. Stops at the first failure. */
  get startAll(): Effect.Effect<void, ListenerFailed> {
    return this.exclusively(
      Effect.forEach(
        this.bounded(this.settings).filter(({ enabled, name }) => enabled && !this.running.has(name)),
        (one) => this.isUnasked(one.name) ? this.beginUnasked(one) : this.begin(one),
        { discard: true }
      )
    )
  }

  /** True for the default WebSocket listener, if the settings do not mention it. */
  private isUnasked(name: string): boolean {
    return this.settings.listeners.some((one) => one === defaultWebSocketListener && one.name === name)
  }

  /** If the port of an unrequested listener is in use, the broker starts without that listener. */
  private beginUnasked(settings: ListenerSettings): Effect.Effect<void> {
    return Effect.catch(
      this.begin(settings),
      ({ detail }) =>
        Effect.sync(() => {
          this.failures.set(settings.name, detail)
          this.options.services.log.warning("default WebSocket listener not opened", {
            listener: settings.name,
            reason: detail,
            remedy: "set listeners.ws.port, or listeners.ws.enabled = false"
          }, worksByDefault)
        })
    )
  }

  /** Opens a listener by name, even if it is not enabled. Returns false if it is open already. */
  start(name: string): Effect.Effect<boolean, ListenerFailed> {
    return this.exclusively(Effect.suspend(() => {
      if (this.running.has(name)) return Effect.succeed(false)
      const settings = this.bounded(this.settings).find((one) => one.name === name)
      if (settings === undefined) return Effect.fail(unknownListener(name))
      this.stopped.delete(name)
      return Effect.as(this.openOne(settings), true)
    }))
  }

  /** Closes a listener by name. Its clients get 0x98 Administrative action. Returns false if it is not open. */
  stop(name: string): Effect.Effect<boolean, ListenerFailed> {
    return this.exclusively(Effect.suspend(() => {
      if (this.running.has(name)) {
        this.stopped.add(name)
        return Effect.as(this.end(name), true)
      }
      return this.settings.listeners.some((one) => one.name === name)
        ? Effect.succeed(false)
        : Effect.fail(unknownListener(name))
    }))
  }

  /**
   * Applies new settings: starts, stops or changes the listeners that differ. A failed change is logged and leaves the
   * listener as it was. Returns the names of the listeners that failed, or that refused their certificate files.
   */
  apply(settings: Settings): Effect.Effect<ReadonlyArray<string>> {
    return this.exclusively(Effect.gen({ self: this }, function* () {
      const before = this.settings
      this.settings = settings
      const wanted = this.bounded(settings).filter(({ enabled }) => enabled)
      const failed: Array<string> = []
      this.failures.clear()
      for (const name of [...this.running.keys()]) {
        if (!wanted.some((one) => one.name === name)) yield* this.end(name)
      }
      for (const one of wanted) {
        const [former, now] = [before, settings].map(({ listeners }) => listeners.find(({ name }) => name === one.name))
        const running = this.running.get(one.name)
        // A listener that the operator stopped stays stopped until its settings change.
        if (this.stopped.has(one.name) && sameSettings(former, now)) continue
        this.stopped.delete(one.name)
        const change = running === undefined
          ? this.openOne(one)
          : Effect.map(this.change(running, one), (isComplete) => void (isComplete || failed.push(one.name)))
        yield* Effect.catch(change, (failure) =>
          Effect.sync(() => {
            failed.push(one.name)
            this.failures.set(one.name, failure.detail)
            this.options.services.log.error(
              "listener not changed",
              { listener: one.name, reason: failure.detail },
              raisedBeside
            )
          }))
      }
      return failed
    }))
  }

  /** Accepts no new clients on any listener. Connected clients stay. */
  get stopAccepting(): Effect.Effect<void> {
    return Effect.suspend(() =>
      Effect.forEach([...this.running.values()], ({ bound }) => bound.stop, { discard: true })
    )
  }

  get connections(): number {
    return sumOf(this.open, ({ connections }) => connections.size)
  }

  /** Distributes the open files that the system allows among all listeners. */
  private bounded({ listeners }: Settings): ReadonlyArray<ListenerSettings> {
    const { filesForHttp, openFileLimit, overload, services: { log } } = this.options
    const shares = shareOpenFiles(openFileLimit - filesForHttp, listeners)
    const { connections, isLow } = shares
    if (connections !== overload.openFiles.connections) {
      const fields = { open_files: openFileLimit, clients: connections }
      const remedy = "raise it with ulimit -n, or LimitNOFILE= in a systemd unit"
      if (isLow) {
        log.warning("the limit of open files leaves room for few clients", { ...fields, remedy }, worksByDefault)
      }
      for (const { enabled, maxConnections, name } of listeners) {
        // The default is higher than any system limit. So only operators who chose a number get a warning.
        if (!enabled || maxConnections === defaultListener.maxConnections || maxConnections <= connections) continue
        log.warning("max_connections is more than the limit of open files allows", {
          listener: name,
          ...fields,
          remedy
        }, setupProblem)
      }
    }
    overload.openFiles = shares
    return listeners.map((listener) => withinShares(listener, shares))
  }

  private exclusively<A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    return Effect.uninterruptible(this.oneAtATime.withPermit(effect))
  }

  private servicesFor(settings: ListenerSettings): ConnectionServices {
    return zonedConnectionServices(this.options.services, this.settings, settings.zone)
  }

  private transportFor(settings: ListenerSettings): Effect.Effect<Transport, ListenerFailed> {
    const { overload, services, transports } = this.options
    const tcp = transports?.get(settings.name)
    if (tcp !== undefined) return Effect.succeed({ ...plainTransport, tcp })
    if (settings.type === "tls" || settings.type === "wss") this.hasTls.openUnsafe()
    return transportOf(
      settings,
      { ...services, currentSettings: () => this.settings },
      overload,
      () => this.settings.access
    )
  }

  private readonly begin = Effect.fnUntraced({ self: this }, function* (this: Listeners, settings: ListenerSettings) {
    const { onCrash, root, services } = this.options
    const transport = yield* this.transportFor(settings)
    const scope = yield* Scope.make()
    const supervisor = yield* Scope.provide(
      Supervisor.make({
        name: `listener ${settings.name}`,
        // A crashed connection is not restarted, and it must not affect the other connections.
        intensity: { times: 100_000, withinMillis: 10_000 },
        shutdown: "together",
        onCrash: (report) => {
          services.counters.connections_crashed_total++
          onCrash(report)
        }
      }),
      scope
    )
    const trust = () => (this.running.get(settings.name)?.transport ?? transport).trust()
    const own = { settings, services: this.servicesFor(settings), supervisor, trust }
    const listener = new Listener({ ...this.options, ...own })
    const { bound, boundScope } = yield* this.bind(transport, listener, settings).pipe(
      Effect.onError(() => Scope.close(scope, Exit.void))
    )
    root.startChild(supervisor.asChild)
    this.failures.delete(settings.name)
    this.running.set(settings.name, { listener, supervisor, scope, transport, bound, boundScope })
  })

  private openOne(settings: ListenerSettings): Effect.Effect<void, ListenerFailed> {
    return Effect.tap(this.begin(settings), () =>
      Effect.sync(() => {
        const bound = this.running.get(settings.name)?.bound
        this.options.services.log.info("listener opened", {
          listener: settings.name,
          address: bound?.address,
          port: bound?.port
        })
      }))
  }

  private readonly end = Effect.fnUntraced({ self: this }, function* (this: Listeners, name: string) {
    const running = this.running.get(name)
    if (running === undefined) return
    this.running.delete(name)
    const { boundScope, listener, scope, supervisor } = running
    yield* Scope.close(boundScope, Exit.void)
    listener.disconnectAll(ReasonCode.AdministrativeAction, "the listener is closed")
    yield* Effect.timeoutOption(Effect.interruptible(listener.emptied), emptyMillis)
    yield* this.options.root.terminateChild(supervisor.name)
    yield* Scope.close(scope, Exit.void)
    this.options.services.log.info("listener closed", { listener: name })
  })

  /** Connected clients stay connected. A new address is opened at once. Returns false if the former certificates stay. */
  private readonly change = Effect.fnUntraced(
    { self: this },
    function* (this: Listeners, running: Running, settings: ListenerSettings) {
      const { listener } = running
      const former = listener.settings
      if (!sameAddress(former, settings)) {
        const transport = yield* this.transportFor(settings)
        yield* Scope.close(running.boundScope, Exit.void)
        const reopenFormer = (failure: ListenerFailed) =>
          Effect.matchEffect(this.bind(running.transport, listener, former), {
            onFailure: (undo) => Effect.andThen(this.end(settings.name), Effect.fail(failure.withFailedUndo(undo))),
            onSuccess: (back) => Effect.sync(() => Object.assign(running, back))
          })
        const again = Effect.tapError(this.bind(transport, listener, settings), reopenFormer)
        Object.assign(running, yield* again, { transport })
        this.options.services.log.info("listener moved", {
          listener: settings.name,
          address: running.bound.address,
          port: running.bound.port
        })
      }
      listener.change(settings, this.servicesFor(settings))
      return yield* this.reloadOf(running, running.transport.reload)
    }
  )

  /** Returns false if the files are refused. */
  private reloadOf({ listener }: Running, reload: Transport["reload"]): Effect.Effect<boolean> {
    const { log } = this.options.services
    return Effect.match(reload, {
      onFailure: ({ detail }) => {
        this.failures.set(listener.settings.name, `the old certificate stays in force: ${detail}`)
        log.error("certificate not changed: the old one stays in force", {
          listener: listener.settings.name,
          reason: detail
        }, setupProblem)
        return false
      },
      onSuccess: (changed) => {
        if (!changed) return true
        this.failures.delete(listener.settings.name)
        log.info("certificate changed", { listener: listener.settings.name })
        return true
      }
    })
  }

  private get closeAll(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const all = [...this.running.values()]
      this.running.clear()
      return Effect.forEach(
        all.reverse(),
        ({ boundScope, scope }) => Effect.andThen(Scope.close(boundScope, Exit.void), Scope.close(scope, Exit.void)),
        { discard: true }
      )
    })
  }
}

const unknownListener = (name: string) =>
  new ListenerFailed({ listener: name, detail: "the settings have no listener of this name", exitCode: 78 })

/** Settings that are read for each new client, so they need no new socket. */
const looseKeys: ReadonlySet<string> = new Set<keyof ListenerSettings>([
  "name",
  "enabled",
  "maxConnections",
  "maxConnectionRate",
  "connectTimeoutMillis",
  "allow",
  "deny",
  "mountpoint",
  "mountResponseTopic",
  "zone",
  "authentication",
  "certificateAs",
  "certificateTenant",
  "allowedTenants"
])

const tied = (settings: ListenerSettings): string =>
  JSON.stringify(Object.entries(settings).filter(([key]) => !looseKeys.has(key)).toSorted())

/** True if the listening socket can stay open. */
const sameAddress = (a: ListenerSettings, b: ListenerSettings): boolean => tied(a) === tied(b)

export const sameSettings = (a: ListenerSettings | undefined, b: ListenerSettings | undefined): boolean =>
  JSON.stringify(a) === JSON.stringify(b)
