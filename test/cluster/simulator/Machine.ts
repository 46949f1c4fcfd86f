// One simulated machine with a complete broker and its disk. The broker has the default time-outs.
import { Cause, Effect, Logger, References, Scope } from "effect"
import { Broker } from "../../../src/app/Broker.ts"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import { defaultListener, defaultSettings, type Settings } from "../../../src/config/Settings.ts"
import { Disk } from "./Disk.ts"
import type { Network } from "./Network.ts"
import type { RunHistory } from "./RunHistory.ts"
import { Process } from "./World.ts"

export const mqttPort = 1883

const settingsOf = (name: string, names: ReadonlyArray<string>, isTraced: boolean): Settings => ({
  ...defaultSettings,
  log: { ...defaultSettings.log, level: isTraced ? "info" : "error" },
  http: { ...defaultSettings.http, enabled: false },
  node: { ...defaultSettings.node, name, dataDir: `/nonexistent/${name}`, memoryHighWatermark: 0 },
  admin: { ...defaultSettings.admin, socket: "" },
  router: { ...defaultSettings.router, topicCache: 256 },
  sys: { ...defaultSettings.sys, intervalMillis: 0 },
  listeners: [{ ...defaultListener, address: "127.0.0.1", port: mqttPort }],
  cluster: {
    ...defaultSettings.cluster,
    secret: "the secret of the simulated cluster",
    listen: `${name}:4370`,
    advertise: `${name}:4370`,
    peers: names.filter((other) => other !== name).map((other) => `${other}:4370`)
  }
})

const mostFramesAtOnce = 100_000

const frameNames = new Map<number, string>(Object.entries(FrameKind).map(([name, kind]) => [kind, name]))

export class Machine {
  readonly name: string
  readonly disk: Disk
  process: Process
  /** Undefined while the broker does not run. */
  broker: Broker | undefined
  private readonly network: Network
  private readonly history: RunHistory
  private readonly settings: Settings

  constructor(name: string, names: ReadonlyArray<string>, network: Network, history: RunHistory) {
    this.name = name
    this.network = network
    this.history = history
    this.disk = new Disk(network.world)
    this.process = new Process(name)
    this.settings = settingsOf(name, names, network.world.trace !== null)
  }

  start(started: () => void = () => {}): void {
    const { history, name, network, network: { world } } = this
    network.silent.delete(name)
    // The other ends of its former connections get a reset when they send the next time.
    for (const socket of network.socketsOf(this.process)) world.after(world.spread(10, 2_000), () => socket.destroy())
    this.process = Object.assign(new Process(name), { clockError: this.process.clockError })
    const logger = Logger.make(({ fiber, logLevel, message }) => {
      const line = `${name}: ${[message].flat()[0]} ${JSON.stringify(fiber.getRef(References.CurrentLogAnnotations))}`
      world.trace?.(line)
      if (logLevel === "Error") history.errors.push(line)
    })
    this.run(
      Broker.start(this.settings, Effect.sync(() => this.disk.open())).pipe(
        Effect.provideService(Scope.Scope, Scope.makeUnsafe()),
        Effect.provideService(Logger.CurrentLoggers, new Set([logger])),
        Effect.withTracerEnabled(false),
        Effect.map((broker) => this.observe(this.broker = broker))
      ),
      started
    )
  }

  /** Like SIGTERM. */
  stop(stopped: () => void): void {
    this.run(this.broker.shutdown, () => {
      this.kill()
      stopped()
    })
  }

  /** Like kill -9: the kernel closes the sockets. */
  kill(): void {
    this.end()
    for (const socket of this.network.socketsOf(this.process)) socket.destroy()
  }

  losePower(): void {
    this.end()
    this.network.silent.add(this.name)
    for (const socket of this.network.socketsOf(this.process)) socket.other.loseIncoming()
  }

  /** Runs the effect in the broker's process, and then `done` outside of it. */
  run(effect: Effect.Effect<unknown, unknown>, done: () => void): void {
    const { world } = this.network
    const fork = () =>
      Effect.runFork(effect).addObserver((exit) => {
        if (exit._tag === "Failure") this.history.errors.push(`${this.name}: ${Cause.pretty(exit.cause)}`)
        else world.after(0.01, done)
      })
    world.after(0, fork, this.process)
  }

  private end(): void {
    for (const peer of this.broker?.clusteredNode.links.peers.keys() ?? []) this.history.linkDown(this.name, peer)
    const { arrivals, departures } = this.broker?.clusteredNode.later.takeover ?? {}
    for (const { clientId } of [...arrivals?.moves.all ?? [], ...departures?.moves.all ?? []]) {
      this.history.failedMoves.push({ clientId, at: this.network.world.now })
    }
    this.process.isDead = true
    this.broker = undefined
  }

  private observe({ clusteredNode: { cluster, later, links } }: Broker): void {
    const { history, name, network: { world } } = this
    cluster.add({
      kinds: [],
      receive: () => {},
      linkUp: (peer) => history.linkUp(name, peer.name),
      linkDown: (peer) => history.linkDown(name, peer.name)
    })
    later.takeover.onTransition = (clientId, from, event) => {
      const transition = `${from}, ${event}`
      world.trace?.(`${name}: move of ${clientId}: ${transition}`)
      history.count("transition", transition)
      if (event === "failed") history.failedMoves.push({ clientId, at: world.now })
      if (event === "complete") history.arrivals.push({ clientId, node: name, at: world.now })
      if (event !== "fence missing") return
      for (const node of later.takeover.departures.moves.of(clientId).flatMap(({ unfenced }) => [...unfenced])) {
        if (links.peers.has(node)) history.missedFences.push({ clientId, node, at: world.now })
      }
    }
    const send = links.send.bind(links)
    let [event, frames] = [0, 0]
    links.send = (peer, kind, body) => {
      frames = event === world.events ? frames + 1 : 0
      event = world.events
      if (frames > mostFramesAtOnce) throw new Error(`${name} sends frames in an endless loop`)
      if (world.trace !== null && kind >= FrameKind.RoutesDelta) {
        const texts = Buffer.from(body).toString("latin1").match(/[a-z]{3,}\d(#\d+)?|online|offline/g) ?? []
        world.trace(`${name}>${peer} ${frameNames.get(kind)} ${[...new Set(texts)].join(" ")}`)
      }
      return send(peer, kind, body)
    }
  }
}
