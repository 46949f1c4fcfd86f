// One simulated machine with a complete broker, and a service manager that starts the broker again if it exits.
// The broker has the default time-outs. Its store is on the machine's disk, or in the shared database.
import { Cause, Effect, Exit, Logger, References, Result, Scope } from "effect"
import { Broker } from "../../../src/app/Broker.ts"
import { adoptMembers } from "../../../src/app/cluster/adoption/adoptMembers.ts"
import { leasedStores } from "../../../src/app/cluster/adoption/leasedStores.ts"
import { StoreAdopter } from "../../../src/app/cluster/adoption/StoreAdopter.ts"
import { AwaitWorkers } from "../../../src/app/cluster/meetWorkers.ts"
import { SimulatedReplicas } from "../../../src/app/cluster/startStoreReplicas.ts"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { type LoadedSettings, withoutSources } from "../../../src/config/loadSettings.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { assignmentSource } from "../../../src/config/SettingsSource.ts"
import { workerDirectory, workerSettings } from "../../../src/config/workerSettings.ts"
import type { Removal } from "../../../src/manage/cluster/api.ts"
import { removeMembers } from "../../../src/manage/cluster/handlers.ts"
import { AdoptsStores } from "../../../src/manage/cluster/ClusteredNode.ts"
import { noProgram } from "../../../src/manage/feature/HostProgram.ts"
import { logSink } from "../../../src/metrics/logSink.ts"
import { until } from "../../../src/base/otp/until.ts"
import { openOwnStore } from "../../../src/store/shared/openMemberStore.ts"
import type { Database } from "./Database.ts"
import { Disk, StoreContent } from "./Disk.ts"
import type { Network } from "./Network.ts"
import { observe } from "./observe.ts"
import { simulated } from "./platform.ts"
import { mayDelete, watchCommits } from "./replicaInvariants.ts"
import type { RunHistory } from "./RunHistory.ts"
import { Process } from "./World.ts"

export const mqttPort = 1883

/** The parts that all machines of a run share. */
export interface Site {
  readonly names: ReadonlyArray<string>
  readonly network: Network
  readonly history: RunHistory
  /** Undefined: gossip decides who owns a session. */
  readonly database: Database | undefined
  /** False: `cluster.replicate_store` is off. */
  readonly hasReplicas?: boolean
  /** True after a removal with `discard`. */
  hasDiscarded?: boolean
  /** More settings of each node, by their keys. */
  readonly flags?: Record<string, unknown>
  /** Set if the nodes apply stored settings. It gives the settings of a node that has none. */
  beforeStored?: (settings: Settings) => Settings
  /** Gets each broker during its start. */
  onBroker?: (broker: Broker) => void
}

/** The workers of the machine `a` are `a-1@a`, `a-2@a` and so on. */
const hostOf = (name: string): string => name.split("@").at(-1)

/** What the parent passes to a worker. The broker derives its name, its folder and its addresses. */
const workerFlagsOf = (name: string, { names }: Site) => ({
  "node.name": name.replace(/-\d+@/, "@"),
  "node.workers": names.filter((other) => hostOf(other) === hostOf(name)).length,
  "node.worker": Number(/-(\d+)@/.exec(name)[1])
})

const flagsOf = (name: string, { network: { world } }: Site) => ({
  "log.level": world.trace === null ? "error" : "info",
  "http.enabled": false,
  "node.name": name,
  "node.data_dir": `/nonexistent/${hostOf(name)}`,
  "node.memory_high_watermark": 0,
  "admin.socket": "",
  "router.topic_cache": 256,
  "sys.interval": 0,
  "listeners.tcp.address": "127.0.0.1",
  "listeners.tcp.port": mqttPort
})

const clusterFlagsOf = (name: string, { database, hasReplicas = true, names }: Site) => ({
  "cluster.replicate_store": hasReplicas,
  "cluster.secret": "the secret of the simulated cluster",
  "cluster.listen": `${hostOf(name)}:4370`,
  "cluster.advertise": `${hostOf(name)}:4370`,
  "cluster.peers": [...new Set(names.map(hostOf))].filter((host) => host !== hostOf(name)).map((host) =>
    `${host}:4370`
  ),
  ...database &&
    { "cluster.ownership": "database", "store.engine": "postgres", "store.url": "postgres://database/mqtt" }
})

const loadedFlags = new Map<string, LoadedSettings>()

/** Decoding is a large part of a start, and all runs together have few different settings. */
const loadFlags = (flags: Record<string, unknown>): LoadedSettings =>
  loadedFlags.getOrInsertComputed(JSON.stringify(flags), () => decodeFlags(flags))

const decodeFlags = (flags: Record<string, unknown>): LoadedSettings => {
  const assignments = Object.entries(flags).map(([key, value]) => ({ path: key.split("."), value, origin: "--set" }))
  const source = assignmentSource(assignments)
  const settings = Result.getOrThrowWith(decodeSettings([source]), (errors) => new Error(JSON.stringify(errors)))
  return { ...withoutSources(workerSettings(settings)), sources: [source], originOf: source.originOf }
}

/** A node is right to log these errors while it cannot use the database. */
const errorsOfAnOutage = [
  "store: takes no changes",
  "store: the database has lost commits",
  "cluster: the lease of this node has run out",
  "cluster: this node reaches neither the database nor all members"
]

const machines = new Map<string, Machine>()

// The broker's own code starts the recovery brokers. So this is the only place that sees them.
simulated.host = (broker) => machines.get(simulated.network.world.current.name).host(broker)

export class Machine {
  readonly name: string
  disk: Disk
  /** The adopted stores that the node has found at its starts. */
  readonly setAside: Array<StoreContent> = []
  process: Process
  /** Undefined while the broker does not run. */
  broker: Broker | undefined
  /** The broker and the recovery brokers of the process, each with the function to call at its end. */
  readonly brokers = new Map<Broker, () => void>()
  /** True: the next start is without a cluster. */
  isAlone = false
  onRecovery: () => void = () => {}
  /** True until a starting worker has read its store. */
  private isLoading = false
  private readonly site: Site
  private scope: Scope.Closeable
  /** Runs when the process has exited by itself. */
  private exited: () => void
  private cancelRestart = () => {}

  constructor(name: string, site: Site) {
    this.name = name
    this.site = site
    this.disk = new Disk(site.network.world)
    this.process = new Process(name)
    machines.set(name, this)
  }

  /** All processes of this one's machine, with itself. */
  get workers(): ReadonlyArray<Machine> {
    const names = this.site.names.filter((name) => hostOf(name) === hostOf(this.name))
    return names.length > 1 ? names.map((name) => machines.get(name)) : [this]
  }

  /** Mounts the disks of this machine's workers for an adoption, and returns their directory. */
  salvageDisks(disks = this.workers.map(({ disk }) => disk)): string {
    const directory = `/salvaged/${simulated.disks.size}`
    for (const [index, disk] of disks.entries()) simulated.disks.set(workerDirectory(directory, index + 1), disk)
    return directory
  }

  /** Like `emqttd ctl cluster adopt`, without the wait. `done` gets the reason of a refusal. */
  adopt(directory: string, done: (refusal: string | undefined) => void = () => {}): void {
    const begun = this.broker.clusteredNode.adopter.value.adoptDirectory(directory, false)
    this.run(Effect.match(begun, { onSuccess: () => undefined, onFailure: ({ message }) => message }), done)
  }

  /** Like `emqttd ctl cluster remove`, without its wait for long adoptions. `done` gets the response or the refusal. */
  remove(name: string, options: Removal, done: (outcome) => void): void {
    const { broker } = this
    this.site.hasDiscarded ||= options.discard
    this.run(Effect.catch(removeMembers(broker, broker.clusteredNode, name, options), Effect.succeed), done)
  }

  /** The next start has an empty data directory. Its epoch is still higher, as with a clock that is set. */
  replaceDisk(): void {
    const folder = `/nonexistent/${hostOf(this.name)}`
    this.disk = new Disk(this.site.network.world)
    for (const file of simulated.files.keys()) if (file.startsWith(`${folder}/`)) simulated.files.delete(file)
  }

  start(started: () => void = () => {}): void {
    const { name, site: { network, network: { world } } } = this
    network.silent.delete(name)
    // The other ends of its former connections get a reset when they send the next time.
    for (const socket of network.socketsOf(this.process)) world.after(world.spread(10, 2_000), () => socket.destroy())
    this.process = Object.assign(new Process(name), { clockError: this.process.clockError })
    this.scope = Scope.makeUnsafe()
    this.isLoading = true
    this.exited = () => this.startLater(started)
    this.run(Effect.provideService(this.startNode, Scope.Scope, this.scope), () => {
      this.exited = () => this.startLater()
      started()
    })
  }

  /** Like SIGTERM. */
  stop(stopped: () => void): void {
    const { broker: { currentSettings: { node }, shutdown }, scope } = this
    this.exited = () => {
      stopped()
    }
    const closed = Effect.andThen(
      Effect.timeoutOption(shutdown, node.shutdownTimeoutMillis),
      Scope.close(scope, Exit.void)
    )
    this.run(Effect.andThen(closed, this.exit("stopped")), () => {})
  }

  /** Like `emqttd ctl cluster leave`, until it succeeds, and then SIGTERM. */
  leave(notTo: ReadonlyArray<string>, stopped: () => void): void {
    // A node that was adopted during a cut may still be restarting.
    if (this.broker === undefined) return void this.site.network.world.after(1_000, () => this.leave(notTo, stopped))
    this.exited = stopped
    const { clusteredNode } = this.broker
    this.run(clusteredNode.leave(notTo), () => {
      if (clusteredNode.state === "left") return this.stop(stopped)
      this.site.history.count("load", "refused leaves")
      this.site.network.world.after(1_000, () => this.leave(notTo, stopped))
    })
  }

  /** Like kill -9: the kernel closes the sockets. */
  kill(): void {
    this.end()
    for (const socket of this.site.network.socketsOf(this.process)) socket.destroy()
  }

  losePower(): void {
    const { network } = this.site
    this.end()
    this.process.hasVanished = true
    network.silent.add(this.name)
    for (const socket of network.socketsOf(this.process)) socket.other.loseIncoming()
  }

  /** Runs the effect in the broker's process, and then `done` outside of it. */
  run<A>(effect: Effect.Effect<A, unknown>, done: (result: A) => void): void {
    const { process, site: { history, network: { world } } } = this
    const logged = effect.pipe(
      Effect.provideService(Logger.CurrentLoggers, new Set([this.logger])),
      Effect.withTracerEnabled(false)
    )
    const fork = () =>
      Effect.runFork(logged).addObserver((exit) => {
        if (exit._tag === "Failure") history.errors.push(`${this.name}: ${Cause.pretty(exit.cause)}`)
        else world.after(0.01, () => process.isDead || done(exit.value))
      })
    world.after(0, fork, process)
  }

  /** Observes a broker of this process until its scope ends. */
  host(broker: Broker): Effect.Effect<void, never, Scope.Scope> {
    const { history, network: { world } } = this.site
    this.brokers.set(broker, observe(broker, history, world))
    watchCommits(broker, (name) => machines.get(name), (text) => history.errors.push(text))
    this.site.onBroker?.(broker)
    if (broker.currentSettings.node.name !== this.name) {
      history.count("load", "recovery brokers")
      world.after(0, () => this.onRecovery())
    }
    return Effect.addFinalizer(() => Effect.sync(() => this.forget(broker)))
  }

  private forget(broker: Broker): void {
    this.brokers.get(broker)?.()
    this.brokers.delete(broker)
    if (broker === this.broker) this.broker = undefined
  }

  /** Does what app/startNode.ts and cli/start.ts do. */
  private readonly startNode = Effect.gen({ self: this }, function* () {
    const { name, site, site: { database } } = this
    // Scenarios change the settings of a running broker, so they cannot share them.
    const load = site.flags === undefined ? decodeFlags : loadFlags
    const hasPeers = !this.isAlone && this.workers.length < site.names.length
    const loaded = load({
      ...flagsOf(name, site),
      ...hasPeers && clusterFlagsOf(name, site),
      ...this.workers.length > 1 && workerFlagsOf(name, site),
      ...site.flags
    })
    const settings = site.beforeStored ? { ...loaded, settings: site.beforeStored(loaded.settings) } : loaded.settings
    if (database === undefined || this.isAlone) {
      const engine = site.flags?.["store.durability"] === "memory" ? undefined : Effect.sync(() => this.disk.open())
      if (this.disk.mark !== undefined) {
        this.setAside.push(this.disk.content)
        Object.assign(this.disk, { content: new StoreContent(), mark: undefined })
      }
      this.disk.onRemove = (replica, owner) => {
        if (site.hasDiscarded || mayDelete(replica, machines.get(owner), this)) return
        site.history.errors.push(`${name} deletes a replica of ${owner} that no store has replaced`)
      }
      simulated.disks.set(loaded.settings.node.dataDir, this.disk)
      const start = Broker.start(settings, engine, { program: { ...noProgram, restart: () => this.restart() } })
        .pipe(
          Effect.provideService(SimulatedReplicas, this.disk.replicaFiles),
          Effect.provideService(AdoptsStores, true)
        )
      const broker = this.broker = yield* Effect.provideService(start, AwaitWorkers, () => this.awaitWorkers())
      if (broker.clusteredNode !== undefined) yield* StoreAdopter.start(broker, broker.clusteredNode)
      return
    }
    const access = { database: database.connect(), now: () => performance.now(), log: yield* logSink }
    const exit = ({ message }: { readonly message: string }) => this.exit(message)
    const broker = this.broker = yield* Effect.catch(Broker.start(settings, openOwnStore(access, name)), exit)
    yield* Effect.forkScoped(Effect.catch(broker.engine.whenLost, exit))
    yield* Effect.forkScoped(adoptMembers(broker, broker.clusteredNode, leasedStores(broker.engine.lease)))
  })

  /** The parent restarts all workers. */
  private restart(): void {
    for (const worker of this.workers) if (!worker.process.isDead) worker.run(worker.exit("it restarts"), () => {})
  }

  /** Does what the parent does in cli/workers/. */
  private awaitWorkers(): Effect.Effect<void> {
    this.isLoading = false
    return until(() => this.workers.every(({ isLoading, process }) => !isLoading || process.isDead))
  }

  private exit(reason: string): Effect.Effect<never> {
    const { world } = this.site.network
    return Effect.callback(() => {
      const { process } = this
      world.after(0, () => {
        if (process.isDead) return
        world.trace?.(`${this.name} exits: ${reason}`)
        this.kill()
        this.exited()
      })
    })
  }

  private startLater(started = () => {}): void {
    const { history, network: { world } } = this.site
    const end = history.outage(this.name)
    const restart = world.after(world.spread(100, 5_000), () => {
      end()
      this.start(started)
    })
    this.cancelRestart = () => {
      end()
      restart.run = null
    }
  }

  private readonly logger = Logger.make(({ fiber, logLevel, message }) => {
    const { database, history, network: { world } } = this.site
    const [text] = [message].flat()
    const line = `${this.name}: ${text} ${JSON.stringify(fiber.getRef(References.CurrentLogAnnotations))}`
    world.trace?.(line)
    const isExpected = database !== undefined && errorsOfAnOutage.some((start) => text.startsWith(start))
    if (logLevel === "Error" && !isExpected) history.errors.push(line)
  })

  private end(): void {
    for (const broker of this.brokers.keys()) this.forget(broker)
    this.cancelRestart()
    this.process.endedAt = Math.min(this.process.endedAt, this.site.network.world.now)
  }
}
