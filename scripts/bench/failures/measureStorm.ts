// All clients of three nodes lose their connections at once, and resume their sessions. Measures the time until the last
// CONNACK, and the CPU time of the nodes and of PostgreSQL until they are at rest again. Two clusters take turns, so a
// change of the machine's speed affects both.
import { generate } from "mqtt-packet"
import * as fs from "node:fs"
import * as net from "node:net"
import { setTimeout as pause } from "node:timers/promises"
import type { PostgresServer } from "../../../test/support/PostgresServer.ts"
import { childrenOf } from "../../../test/support/serverProcess.ts"
import { median } from "../figures.ts"
import { millisOf } from "../millisOf.ts"
import { BenchCluster, type Nodes } from "./BenchCluster.ts"
import { inParallel } from "./inParallel.ts"

export interface Cost {
  readonly millis: number
  readonly cpuMillis: number
}

export interface Storm {
  readonly to: "the same node" | "another node"
  readonly base: Cost
  readonly database: Cost
}

export interface StormOptions {
  /** The executable of the release to compare with. */
  readonly base: string
  /** Each cluster has a server of its own, so that it pays only for its own work. */
  readonly servers: readonly [PostgresServer, PostgresServer]
  readonly sessions: number
  readonly runs: number
}

/** The number of CONNECT packets that wait for their response. */
export const stormWidth = 500
const restMillis = 300
/** A cluster is at rest if it uses less of a core. */
const restingShare = 0.15

/** Includes the children that have ended. Linux counts in ticks of 10 ms. */
const cpuMillisOf = (pid: number): number => {
  const fields = fs.readFileSync(`/proc/${pid}/stat`, "utf8").replace(/^.*\) /, "").split(" ")
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * 10, 0)
}

/** The client shares the cores with the nodes, so it sends prepared bytes and reads only two bytes of each response. */
class Device {
  private readonly connect: Buffer
  private readonly subscribe: Buffer
  private socket: net.Socket | undefined

  constructor(id: number) {
    const version = { protocolVersion: 4 } as const
    this.connect = generate({ cmd: "connect", ...version, clean: false, keepalive: 0, clientId: `device-${id}` })
    this.subscribe = generate({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: `commands/${id}`, qos: 1 }] })
  }

  /** Subscribes on its first connection only. */
  async connectTo(port: number): Promise<void> {
    const isKnown = this.socket !== undefined
    const socket = this.socket = net.connect({ host: "127.0.0.1", port, noDelay: true })
    const [, , sessionPresent, returnCode] = await this.ask(socket, this.connect)
    if (returnCode !== 0) throw new Error(`a client was refused with the code ${returnCode}`)
    if (!isKnown) await this.ask(socket, this.subscribe)
    else if (sessionPresent !== 1) throw new Error("a client has got a new session")
  }

  drop(): void {
    this.socket?.destroy()
  }

  private ask(socket: net.Socket, packet: Buffer): Promise<Buffer> {
    socket.write(packet)
    return new Promise((resolve, reject) => socket.once("data", resolve).once("error", reject))
  }
}

class Crowd {
  private readonly nodes: Nodes
  private readonly server: PostgresServer
  private readonly devices: ReadonlyArray<Device>
  private shift = 0

  constructor(nodes: Nodes, server: PostgresServer, sessions: number) {
    this.nodes = nodes
    this.server = server
    this.devices = Array.from({ length: sessions }, (_, id) => new Device(id))
  }

  /** The clients disconnect afterwards, and that counts for the CPU time too. */
  async storm(to: Storm["to"]): Promise<Cost> {
    if (to === "another node") this.shift++
    const before = this.cpuMillis
    const portOf = (id: number) => this.nodes[(id + this.shift) % this.nodes.length]?.port ?? 0
    const connect = ([id, device]: [number, Device]) => device.connectTo(portOf(id))
    const millis = await millisOf(() => inParallel([...this.devices.entries()], stormWidth, connect))
    for (const device of this.devices) device.drop()
    for (let last = -Infinity; this.cpuMillis - last > restMillis * restingShare; await pause(restMillis)) {
      last = this.cpuMillis
    }
    return { millis, cpuMillis: this.cpuMillis - before }
  }

  private get cpuMillis(): number {
    const { pid } = this.server
    const all = [...this.nodes.map((node) => node.pid), pid, ...childrenOf(pid)]
    return all.reduce((sum, one) => sum + (fs.existsSync(`/proc/${one}`) ? cpuMillisOf(one) : 0), 0)
  }
}

const medianOf = (costs: ReadonlyArray<Cost>): Cost => ({
  millis: median(costs.map(({ millis }) => millis)),
  cpuMillis: median(costs.map(({ cpuMillis }) => cpuMillis))
})

const compare = async (base: Crowd, database: Crowd, runs: number): Promise<ReadonlyArray<Storm>> => {
  // The first storm makes the sessions.
  for (const crowd of [base, database]) await crowd.storm("the same node")
  const storms: Array<Storm> = []
  for (const to of ["the same node", "another node"] as const) {
    const pairs: Array<readonly [Cost, Cost]> = []
    for (let run = 0; run < runs; run++) pairs.push([await base.storm(to), await database.storm(to)])
    storms.push({ to, base: medianOf(pairs.map(([one]) => one)), database: medianOf(pairs.map(([, one]) => one)) })
  }
  return storms
}

export const measureStorm = (
  { base, runs, servers: [forBase, forDatabase], sessions }: StormOptions
): Promise<ReadonlyArray<Storm>> => {
  const released = { command: [base], storeUrl: (node: number) => forBase.url(`storm_${node}`), settings: [] }
  const present = { storeUrl: () => forDatabase.sharedUrl, settings: [] }
  return BenchCluster.run(released, (baseNodes) =>
    BenchCluster.run(
      present,
      (nodes) => compare(new Crowd(baseNodes, forBase, sessions), new Crowd(nodes, forDatabase, sessions), runs)
    ))
}
