// Three simulated nodes for a scripted run (scenarios.ts). Its clients connect only where the script sends them.
import { rendezvous } from "../../../src/base/std/hash.ts"
import { Client } from "./Client.ts"
import { Database } from "./Database.ts"
import { Machine } from "./Machine.ts"
import type { Network } from "./Network.ts"
import { enter } from "./platform.ts"
import { RunHistory } from "./RunHistory.ts"
import { World } from "./World.ts"

const names = ["a", "b", "c"]

export class Stage {
  readonly world: World
  readonly network: Network
  readonly history: RunHistory
  readonly database: Database | undefined
  readonly machines: ReadonlyArray<Machine>
  readonly a: Machine
  readonly b: Machine
  readonly c: Machine

  constructor(world: World, hasDatabase: boolean, hasReplicas: boolean) {
    this.world = world
    this.network = enter(world)
    this.database = hasDatabase ? new Database(this.network) : undefined
    this.history = new RunHistory(world)
    const site = { names, network: this.network, history: this.history, database: this.database, hasReplicas }
    this.machines = names.map((name) => new Machine(name, site))
    ;[this.a, this.b, this.c] = this.machines
  }

  /** The retained status of the device on each running node. */
  get statuses(): ReadonlyArray<string> {
    return this.machines.flatMap(({ broker }) => broker ? String(broker.services.retainer.get("status")?.payload) : [])
  }

  /** Returns the two other machines. The first one keeps the wills of this one. */
  backupFirst(machine: Machine): ReadonlyArray<Machine> {
    const others = this.machines.filter((other) => other !== machine)
    return rendezvous(others.map(({ name }) => name), machine.name) === others[0].name ? others : others.reverse()
  }

  /** Holds for the running brokers and for later starts. */
  waitAfterCrash(value: boolean): void {
    this.a.site.flags = { ...this.a.site.flags, "cluster.wait_after_crash": value }
    for (const { broker } of this.machines) broker.services.settings.cluster.waitAfterCrash = value
  }

  client(id = "sub0"): Client {
    return Object.assign(new Client(id, this.network, names), { reconnects: false, keepAliveSeconds: 12 })
  }

  /** It publishes a retained "online" on each connection, and has a retained will "offline". */
  device(): Client {
    const device = this.client("dev0")
    device.terms = { ...device.terms, willTopic: "status" }
    device.onAccepted = () => device.publish("status", "online", 1, true)
    return device
  }

  /** The client abandons its connection and connects to this machine. Then the given time passes. */
  visit(client: Client, { name }: Machine, millis = 1_000): Promise<void> {
    client.leave("vanish")
    client.connect(name)
    return this.world.advance(millis)
  }

  /** The process pauses again and again, as on a machine with many busy processes. */
  starve({ process }: Machine, maxMillis: number): void {
    const { world } = this
    const pause = () => {
      process.frozen = []
      world.after(world.spread(1, maxMillis), () => {
        world.thaw(process)
        world.after(world.spread(1, 30), pause)
      })
    }
    pause()
  }

  async restart(machine: Machine): Promise<void> {
    machine.kill()
    await this.world.advance(100)
    machine.start()
    await this.world.advance(500)
    // A start waits for a silent peer.
    if (machine.broker === undefined) await this.world.advance(1_000)
  }
}

export const openStage = async (
  seed: number,
  ownership: "gossip" | "database",
  print?: (line: string) => void,
  hasReplicas = true
): Promise<Stage> => {
  const stage = new Stage(new World(seed, print), ownership === "database", hasReplicas)
  for (const machine of stage.machines) machine.start()
  await stage.world.advance(3_000)
  return stage
}
