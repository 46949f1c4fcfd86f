// One simulated run: nodes start, clients publish and roam while faults happen, everything heals, and the clients look at
// the result. Messages and moves crowd around the faults, because that is where a cluster goes wrong.
import type { Broker } from "../../../src/app/Broker.ts"
import { removeMember } from "../../../src/manage/cluster/handlers.ts"
import { Client } from "./Client.ts"
import { Database } from "./Database.ts"
import { StoreContent } from "./Disk.ts"
import { Faults } from "./Faults.ts"
import { checkCluster, checkNode, checkOwner } from "./invariants.ts"
import type { Load } from "./loads/Load.ts"
import { Machine, type Site } from "./Machine.ts"
import { type Fault, longFaults, type Mode } from "./modes.ts"
import type { Network } from "./Network.ts"
import { enter, scaleDown } from "./platform.ts"
import { checkReplicas } from "./replicaInvariants.ts"
import { RunHistory } from "./RunHistory.ts"
import { shortTimeouts } from "./scales.ts"
import { addedBy } from "./storedDeliveries.ts"
import { World } from "./World.ts"

const leastMessages = 500
/** After the last fault the cluster has this long to come to rest, in ms. */
const patienceMillis = 90_000

/** The cluster does not come to rest. This ends the run. */
export class Stuck extends Error {}

export class Run {
  readonly mode: Mode
  readonly world: World
  readonly history: RunHistory
  readonly database: Database | undefined
  readonly site: Site
  readonly loads: ReadonlyArray<Load>
  readonly machines: Array<Machine>
  readonly publishers: ReadonlyArray<Client>
  readonly subscribers: ReadonlyArray<Client>
  /** The members of one shared subscription. */
  readonly members: ReadonlyArray<Client>
  /** They publish a retained "online", and have a retained will "offline". */
  readonly devices: ReadonlyArray<Client>
  /** They subscribe once, and later end their session with a clean start. */
  readonly quitters: ReadonlyArray<Client>
  /** One for each node. They read the retained messages at the end. */
  readonly watchers: Array<Client> = []
  /** All clients that roam. */
  readonly clients: Array<Client> = []
  /**
   * False in a run that loses a disk without a replica, unless a load asks for it. The broker drops such a message if it was sent to the
   * lost node, because it must not go to another member [MQTT5-4.8.2-5].
   */
  hasQoS2ForGroups: boolean
  readonly plan: { readonly faults: ReadonlyArray<Fault>; readonly final: Fault | undefined }
  private readonly names: Array<string>
  private readonly network: Network
  private readonly faults: Faults
  private published = 0

  constructor(mode: Mode, loads: ReadonlyArray<(run: Run) => Load>, seed: number, print?: (line: string) => void) {
    this.mode = mode
    const world = this.world = new World(seed, print)
    const network = this.network = enter(world)
    this.history = new RunHistory(world)
    StoreContent.onWrite = (content, changes) => {
      for (const one of addedBy(content, changes)) {
        const { commits } = this.history.stored.getOrInsert(`${one.receiver} ${one.tail}`, { ...one, commits: [] })
        commits.push({ node: world.current.name, at: world.now })
      }
    }
    const faults = mode.faults.length === 0 ? [] : [1, 2, 3].map(() => world.pick(mode.faults))
    const final = faults.length === 0 || world.chance(0.35) ? world.pick(mode.finalFaults) : undefined
    this.plan = { faults, final }
    const losesDisk = !mode.hasDatabase && (final === "lost machine" || final === "replaced disk")
    const hasReplicas = !losesDisk || mode.shapes !== undefined || world.chance(0.7)
    this.hasQoS2ForGroups = hasReplicas
    const names = this.names = [...world.pick(mode.shapes ?? [["a", "b", "c", ...world.chance(0.25) ? ["d"] : []]])]
    this.database = mode.hasDatabase
      ? new Database(network, (clientId) => checkOwner(this.brokers, this.database, clientId))
      : undefined
    if (mode.limits.includes("lost commits")) this.database.standby.exists = true
    const site = this.site = { flags: {}, names, network, history: this.history, database: this.database, hasReplicas }
    if (faults.some((fault) => fault === "overdue stop" || longFaults.includes(fault))) {
      Object.assign(site.flags, shortTimeouts)
      scaleDown("times")
    }
    this.machines = names.map((name) => new Machine(name, site))
    this.faults = new Faults(site, this.machines)
    this.publishers = this.addClients("pub", 6)
    this.subscribers = this.addClients("sub", 6)
    this.members = this.addClients("mem", 2)
    for (const member of this.members) member.topicFilter = "$share/group/data/pub0"
    this.devices = this.addClients("dev", 4)
    this.quitters = this.addClients("quit", 2)
    for (const client of [...this.subscribers, ...this.quitters]) {
      client.topicFilter = `data/${world.pick(this.publishers).id}`
    }
    if (world.chance(0.3)) this.subscribers[0].topicFilter = "data/+"
    for (const device of this.devices) {
      const isDurable = world.chance(0.5)
      device.terms = { cleanStart: !isDurable, isDurable, willTopic: `status/${device.id}` }
      device.onAccepted = () => device.publish(`status/${device.id}`, "online", 1, true)
    }
    this.loads = loads.map((load) => load(this))
  }

  addClients(role: string, length: number): ReadonlyArray<Client> {
    const added = Array.from({ length }, (_, index) => new Client(`${role}${index}`, this.network, this.names))
    this.clients.push(...added)
    return added
  }

  /** From now on, clients connect to the machine, and faults can meet it. */
  addMachine(machine: Machine): void {
    this.history.joined.add(machine.name)
    this.faults.machines = [...this.faults.machines, machine]
    this.machines.push(machine)
    this.names.push(machine.name)
  }

  /** Lets time pass until nothing is pending. */
  async waitFor(pending: () => string | undefined, millis = patienceMillis): Promise<void> {
    for (const end = this.world.now + millis; pending() !== undefined; await this.world.advance(100)) {
      if (this.world.now > end) throw new Stuck(pending())
    }
  }

  get running(): ReadonlyArray<Machine> {
    return this.machines.filter(({ broker }) => broker !== undefined)
  }

  /** With the recovery brokers. */
  get brokers(): ReadonlyArray<Broker> {
    return this.machines.flatMap(({ brokers }) => [...brokers.keys()])
  }

  async play(): Promise<void> {
    const { plan: { faults, final }, world } = this
    for (const machine of this.machines) world.after(world.between(0, 100), () => machine.start())
    await world.advance(1_000)
    for (const client of this.clients) client.connect()
    await this.rest()
    for (const load of this.loads) await load.begin?.()
    if (final === "rolled-back disk") this.faults.takeSnapshots()
    const overlaps = world.chance(0.6)
    for (const fault of faults) {
      await this.strike(fault)
      if (overlaps) await this.keepBusy(world.spread(50, 8_000))
      else await this.heal()
    }
    await this.heal()
    if (final !== undefined) {
      await this.strike(final)
      await this.heal()
      for (const { at } of this.history.lostDisks) await this.subscribeAgain(at)
    }
    this.publishWithin(10, Math.max(12, leastMessages - this.published))
    await this.rest()
    await this.look()
    for (const load of this.loads) await load.end?.()
    if (this.database === undefined) { for (const name of this.history.lost.keys()) await this.remove(name) }
  }

  /** A client that has missed the CONNACK of its new session cannot know that its subscription was lost with a disk. */
  private async subscribeAgain(lostAt: number): Promise<void> {
    for (const client of this.clients) {
      const { id, topicFilter, visits } = client
      const hasMissed = visits.some(({ acceptedAt, endedAt }) => acceptedAt === Infinity && endedAt > lostAt)
      const hasRenewed = visits.some(({ subscribedAt }) => subscribedAt > lostAt && subscribedAt < Infinity)
      const isSubscribed = this.brokers.some(({ sessions }) => sessions.get(id)?.subscriptions?.size > 0)
      if (topicFilter !== undefined && hasMissed && !hasRenewed && !isSubscribed) client.subscribeAgain()
    }
    await this.rest()
  }

  /** Like `emqttd ctl cluster remove --deliver`. Until then, the other nodes keep messages for the lost one. */
  private async remove(name: string): Promise<void> {
    const { running, world } = this
    world.trace?.(`FAULT ${name} is removed`)
    const delivering = new Set(running)
    await this.waitFor(() => {
      for (const machine of delivering) {
        const { cluster, routes: { parts: { redelivery } } } = machine.broker.clusteredNode
        const request = () => redelivery.request([name]) && delivering.delete(machine)
        world.after(0, () => cluster.post(request), machine.process)
      }
      return delivering.size > 0 ? `the messages for ${name} are not delivered` : undefined
    })
    // A node forgets a dead member for which it keeps nothing.
    const knowing = running.filter(({ broker }) => broker.clusteredNode.membership.whyNotRemovable(name) === undefined)
    if (knowing.length === 0 && running.every(({ broker }) => !broker.clusteredNode.membership.status(name))) return
    const machine = world.pick(knowing.length > 0 ? knowing : running)
    machine.run(removeMember(machine.broker.clusteredNode, name), () => {})
    await world.advance(10_000)
    await this.rest()
  }

  /** Why the cluster is not at rest, or undefined. */
  private get unrest(): string | undefined {
    const { running } = this
    if (running.some(({ brokers }) => brokers.size > 1)) return "a recovery broker runs"
    for (const { row: { name } } of this.database?.members.values() ?? []) {
      if (this.history.lost.has(name)) return `${name} is not adopted`
    }
    for (const { broker: { clusteredNode: { links, routes, takeover }, sessions }, name } of running) {
      if (links.peers.size !== running.length - 1) return `${name} has ${links.peers.size} links`
      if (takeover.moving > 0) return `sessions are moving on ${name}`
      if (takeover.ownership.checks?.isIdle === false) return `${name} checks its owners`
      if (sessions.departingCount > 0) return `sessions are leaving ${name}`
      if (this.history.lost.size === 0 && takeover.departures.relaying > 0) return `${name} still relays`
      for (const peer of links.peers.keys()) {
        if (routes.forwarder.pendingFor(peer).messages > 0) return `${name} has messages for ${peer}`
      }
    }
    for (const { id, isConnected, isIdle, reconnects } of this.clients) {
      const sessions = running.flatMap(({ broker }) => broker.sessions.get(id) ?? [])
      if (sessions.length > 1) return `${id} has ${sessions.length} sessions`
      if (reconnects && !(isConnected && isIdle)) return `${id} is not served`
      if (isConnected !== (sessions[0]?.connected ?? false)) return `${id} has a half-open connection`
      if (isConnected && sessions[0].pending + sessions[0].inbox.messageCount > 0) return `messages wait for ${id}`
    }
    return this.loads.map((load) => load.unrest?.()).find((reason) => reason !== undefined)
  }

  /** Clients move just before the fault and just after it. */
  private async strike(fault: Fault): Promise<void> {
    const { world } = this
    const span = world.spread(4, 200)
    for (const client of [...this.subscribers, ...this.publishers]) if (world.chance(0.15)) this.sleep(client)
    for (const load of this.loads) load.beforeFault?.(span, fault)
    this.stir(span, 5, 50)
    await world.advance(world.between(0, span))
    if (fault === "crash during moves") {
      this.stir(5, 12, 30)
      await world.advance(world.spread(2, 20))
    }
    const machine = world.pick(this.faults.machines)
    if (fault === "lost machine" || fault === "replaced disk") this.loseDeviceWith(machine)
    this.faults.begin(fault, machine)
  }

  /** The client misses the begin of a fault, and often wakes while its node is down. */
  sleep(client: Client): void {
    client.leave("disconnect")
    client.connectAfter(this.world.spread(500, 15_000))
  }

  /** One device of this machine never connects again, so another node has to publish its will. */
  private loseDeviceWith({ name }: Machine): void {
    const device = this.devices.find(({ isConnected, visit }) => isConnected && visit.node === name)
    if (device !== undefined) device.reconnects = false
  }

  private async keepBusy(millis: number, goesOn = () => true): Promise<void> {
    const { world } = this
    for (const end = world.now + millis; world.now < end && goesOn();) {
      const { active } = this.faults
      await world.advance(50)
      if (this.faults.active < active) this.stir(world.spread(100, 1_000), 4, 30)
      else if (world.chance(0.03)) this.stir(world.spread(4, 200), 2, 12)
    }
  }

  private async heal(): Promise<void> {
    await this.keepBusy(400_000, () => this.faults.active > 0)
    if (this.faults.active > 0) this.history.errors.push("a node does not finish its start, stop or leave")
    await this.keepBusy(1_000)
    await this.rest()
    for (const load of this.loads) await load.afterFault?.()
  }

  async rest(): Promise<void> {
    const { world } = this
    for (let calm = 0, end = world.now + patienceMillis; calm < 3 && world.now < end;) {
      await world.advance(250)
      calm = this.unrest === undefined ? calm + 1 : 0
    }
    if (this.unrest !== undefined) throw new Stuck(this.unrest)
    this.history.rests.push(world.now)
  }

  stir(millis: number, moves: number, messages: number): void {
    const { world } = this
    world.after(millis, () => this.brokers.forEach(checkNode))
    this.publishWithin(millis, messages)
    // `moves` is meant for 20 clients.
    for (let count = 0; count < Math.round(moves * this.clients.length / 20); count++) {
      const client = world.pick(world.chance(0.3) ? this.subscribers : this.clients)
      world.after(world.between(0, millis), () => this.move(client))
    }
  }

  private publishWithin(millis: number, messages: number): void {
    const { world } = this
    for (let count = 0; count < messages; count += 3) {
      world.after(world.between(0, millis), () => {
        const client = world.pick(this.publishers)
        for (let one = 0; one < 3; one++) {
          const qos = client !== this.publishers[0] || this.hasQoS2ForGroups ? world.pick([1, 2]) : 1
          client.publish(`data/${client.id}`, `${client.id}#${++this.published}`, qos)
        }
      })
    }
  }

  private move(client: Client): void {
    const { world } = this
    if (!client.reconnects) return
    const isDevice = this.devices.includes(client)
    // The device stays away when its connection ends.
    if (isDevice && client.isConnected && world.chance(0.2)) return void (client.reconnects = false)
    client.leave(world.pick(isDevice ? ["close", "vanish"] : ["disconnect", "close", "vanish"]))
    if (this.quitters.includes(client) && client.topicFilter !== undefined && world.chance(0.7)) this.quit(client)
    client.connectAfter(world.chance(0.8) ? 0 : world.spread(10, 5_000))
  }

  private quit(client: Client): void {
    const isDurable = this.world.chance(0.5)
    client.topicFilter = undefined
    client.terms = { cleanStart: true, isDurable }
    client.onAccepted = () => {
      client.terms = { cleanStart: false, isDurable: true }
      client.onAccepted = () => {}
      client.reconnects = isDurable
      if (!isDurable) client.leave("disconnect")
    }
  }

  /** The quitters come back, and the watchers read the status of the devices. */
  private async look(): Promise<void> {
    const { network, running, world } = this
    // A node that has just started holds wills back for some seconds.
    await world.advance(4_000)
    for (const quitter of this.quitters) {
      quitter.reconnects = true
      quitter.connect(world.pick(running).name)
    }
    await this.rest()
    checkCluster(this.brokers, this.database)
    if (this.database === undefined) checkReplicas(running)
    for (const { name } of running) {
      const watcher = new Client(`watcher-${name}`, network, [name])
      watcher.topicFilter = "status/+"
      watcher.connect()
      this.watchers.push(watcher)
    }
    for (
      let look = 0;
      look < 50 && this.watchers.some(({ received }) => received.length < this.devices.length);
      look++
    ) {
      await world.advance(100)
    }
    // A node that has restarted may have lost a will before its commit. Its backup node publishes that within 20 s.
    for (let seconds = 0; seconds < 20 && this.devices.some((one) => this.awaitsBackup(one)); seconds++) {
      await world.advance(1_000)
    }
  }

  private awaitsBackup({ id, isConnected, terms }: Client): boolean {
    return !isConnected &&
      this.brokers.some(({ clusteredNode: { reconciler: { backup } }, services: { retainer } }) =>
        String(retainer.get(terms.willTopic)?.payload) === "online" &&
        [...backup.lostNodes].some(({ peer, wills }) => wills.has(id) && backup.isBack(peer.name))
      )
  }
}
