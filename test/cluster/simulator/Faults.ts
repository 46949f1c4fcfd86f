// The faults of a run. Each one begins at once and ends by itself.
import { adoptionKind } from "../../../src/manage/cluster/Adoption.ts"
import { databaseHost } from "./DatabaseServer.ts"
import type { Disk } from "./Disk.ts"
import { LostDisk } from "./LostDisk.ts"
import type { Machine, Site } from "./Machine.ts"
import { type Fault, longFaults, lossesOfADisk } from "./modes.ts"
import { hasCurrentReplica } from "./replicaInvariants.ts"
import type { Cause } from "./RunHistory.ts"
import type { World } from "./World.ts"

/** A fault lasts this long at most. */
const longestMillis = 30_000

/** These meet all workers of a machine at once. */
const faultsOfAMachine: ReadonlyArray<Fault> = [
  "machine crash",
  "power failure",
  "machine stop",
  "long stop",
  ...lossesOfADisk
]

/** These can meet a node while it adopts another one. */
const faultsOfAnAdopter: ReadonlyArray<Fault> = [
  "crash",
  "power failure",
  "stop",
  "freeze",
  "split",
  "isolation",
  "database restart",
  "lost machine"
]

/** With gossip, only the host can finish an adoption. So it has to return. */
const faultsOfAHost: ReadonlyArray<Fault> = ["crash", "power failure", "freeze", "split"]

export class Faults {
  /** The number of faults that have not ended. */
  active = 0
  /** The machines that are not lost. */
  machines: ReadonlyArray<Machine>
  private readonly site: Site
  private readonly world: World
  /** Machines that are down, frozen or stopping. */
  private readonly halted = new Set<Machine>()
  private snapshots = new Map<Machine, Disk>()

  constructor(site: Site, machines: ReadonlyArray<Machine>) {
    this.site = site
    this.world = site.network.world
    this.machines = machines
  }

  begin(fault: Fault, machine: Machine): void {
    const { site: { history }, world } = this
    const done = () => {
      world.trace?.(`FAULT ${fault} of ${machine.name} is over`)
      this.active--
    }
    this.active++
    this.whenRunning(faultsOfAMachine.includes(fault) ? machine.workers : [machine], done, () => {
      world.trace?.(`FAULT ${fault} of ${machine.name}`)
      history.count("fault", fault)
      history.faults.push(world.now)
      this.cause(fault, machine, done)
    })
  }

  /** A rolled-back disk returns to this moment. */
  takeSnapshots(): void {
    this.snapshots = new Map(this.machines.map((machine) => [machine, machine.disk.clone()]))
  }

  private whenRunning(machines: ReadonlyArray<Machine>, ifLost: () => void, run: () => void): void {
    const { world } = this
    if (machines.some((machine) => !this.machines.includes(machine))) ifLost()
    else if (machines.every((machine) => !this.halted.has(machine) && machine.broker !== undefined)) run()
    else world.after(world.spread(50, 1_000), () => this.whenRunning(machines, ifLost, run))
  }

  private cause(fault: Fault, machine: Machine, done: () => void): void {
    const { site: { database, history }, world } = this
    const { name, workers } = machine
    const own = workers.map((worker) => worker.name)
    const others = this.machines.map((other) => other.name).filter((other) => !own.includes(other))
    const millis = () => longFaults.includes(fault) ? world.between(90_000, 100_000) : world.spread(200, longestMillis)
    const later = (run: () => void) => void world.after(millis(), run)
    const muchLater = (run: () => void) => void world.after(world.spread(2_000, longestMillis), run)
    const restart = (then: () => void) => {
      machine.kill()
      later(() => machine.start(then))
    }
    const side = () =>
      this.site.names.every((one) => !one.includes("@")) && others.length > 2 && world.chance(0.5)
        ? [name, others.pop()]
        : own
    switch (fault) {
      case "crash":
      case "long crash":
        return restart(this.halt(machine, done))
      case "crash after return": {
        const back = this.halt(machine, done)
        return restart(() => world.after(world.spread(20, 1_000), () => restart(back)))
      }
      case "machine crash":
      case "power failure": {
        const back = afterAll(workers.length, done)
        const downMillis = millis()
        for (const worker of workers) {
          const started = this.halt(worker, back)
          if (fault === "machine crash") worker.kill()
          else worker.losePower()
          world.after(downMillis + world.between(0, 300), () => worker.start(started))
        }
        return
      }
      case "crash during moves": {
        const back = this.halt(machine, done)
        if (world.chance(0.5)) machine.kill()
        else machine.losePower()
        return void world.after(world.spread(200, 3_000), () => machine.start(back))
      }
      case "stop":
        return this.stop(machine, done)
      case "overdue stop":
        return this.stopMachine(machine, world.between(45_000, 50_000), done)
      case "machine stop":
      case "long stop":
        return this.stopMachine(machine, millis(), done)
      case "rolling restart":
        return this.roll(this.startingWith(machine), done)
      case "two stop":
        return this.stopTogether(this.startingWith(machine).slice(0, 2), done)
      case "all stop":
        return this.stopTogether(this.machines, done)
      case "freeze":
      case "long freeze": {
        const back = this.halt(machine, done, "freeze")
        machine.process.frozen = []
        return later(() => {
          world.thaw(machine.process)
          back()
        })
      }
      case "split":
      case "long split":
        return later(this.cut(apart(side(), others), done))
      case "one-way cut":
        return later(this.cut([[name, world.pick(others)]], done))
      case "slow disk":
        machine.disk.slowness = world.spread(20, 500)
        return later(() => {
          machine.disk.slowness = 0
          done()
        })
      case "clock error": {
        const former = machine.process.clockError
        machine.process.clockError = world.spread(100, 180_000) * world.pick([-1, 1])
        history.clockChanges.push({ node: name, at: world.now, millis: machine.process.clockError - former })
        return done()
      }
      case "database restart":
        return void world.after(world.spread(50, 2_000), this.stopDatabase(done))
      case "database outage":
        return muchLater(this.stopDatabase(done))
      case "database goes back":
        return this.failOver(done)
      case "database goes back with a machine": {
        const back = afterAll(2, done)
        // The machine fails with the primary, unless another fault has met it meanwhile.
        return this.failOver(back, () => this.whenRunning([machine], back, () => this.lose(machine, back)))
      }
      case "slow database": {
        const { slowness } = database.server
        const millis = world.spread(20, 1_000)
        for (const slow of world.chance(0.5) ? [name] : [name, ...others]) slowness.set(slow, millis)
        return later(both(() => slowness.clear(), done))
      }
      case "broken queries":
        database.server.breakingShare = world.spread(0.02, 0.5)
        return later(both(() => (database.server.breakingShare = 0), done))
      case "database cut":
        return muchLater(this.cut(apart(side(), [databaseHost]), done))
      case "isolation":
        return muchLater(this.cut(apart(side(), [...others, databaseHost]), done))
      case "failed adoption":
        this.strikeAdopter(faultsOfAnAdopter)
        return this.cause("lost machine", machine, done)
      case "lost machine":
        if (database === undefined && workers.every(hasCurrentReplica)) return this.loseAndRemove(machine, done)
        return this.lose(machine, done)
      case "salvaged disk":
        if (world.chance(0.4)) this.strikeAdopter(faultsOfAHost)
        return this.salvage(machine, done)
      case "replaced disk":
        return this.replaceDisks(machine, millis(), (worker) => worker.replaceDisk(), done)
      case "rolled-back disk":
        if (!workers.every(hasCurrentReplica)) return this.cause("power failure", machine, done)
        return this.replaceDisks(
          machine,
          millis(),
          (one) => one.disk = this.snapshots.get(one) ?? one.disk,
          done
        )
      case "leave":
        return this.leave([machine], done)
      case "two leave":
        return this.leave(this.startingWith(machine).slice(0, 2), done)
      case "return and leave":
        return restart(this.halt(machine, () => this.leave([machine], done)))
    }
  }

  private startingWith(machine: Machine): ReadonlyArray<Machine> {
    return [machine, ...this.machines.filter((other) => other !== machine)]
  }

  /** Stops the machine as SIGTERM does, and starts it again. */
  private stop(machine: Machine, done: () => void): void {
    const { world } = this
    this.whenRunning([machine], done, () => {
      world.trace?.(`FAULT ${machine.name} stops`)
      this.halted.add(machine)
      machine.stop(() => {
        const back = this.halt(machine, done, "stop")
        world.after(world.spread(200, longestMillis), () => machine.start(back))
      })
    })
  }

  /** The parent stops all workers, and the next one starts them together. */
  private stopMachine({ workers }: Machine, downMillis: number, done: () => void): void {
    const { world } = this
    const back = afterAll(workers.length, done)
    const starts: Array<() => void> = []
    const stopped = afterAll(workers.length, () => starts.forEach((start) => world.after(downMillis, start)))
    for (const worker of workers) {
      this.halted.add(worker)
      worker.stop(() => {
        const started = this.halt(worker, back, "stop")
        starts.push(() => worker.start(started))
        stopped()
      })
    }
  }

  /** Some operators stop the next machine as soon as the former one listens. */
  private roll([machine, ...rest]: ReadonlyArray<Machine>, done: () => void): void {
    const { world } = this
    if (machine === undefined) return done()
    this.stop(machine, () => world.after(world.spread(10, 5_000), () => this.roll(rest, done)))
  }

  private stopTogether(machines: ReadonlyArray<Machine>, done: () => void): void {
    const { world } = this
    let back = 0
    for (const machine of machines) {
      world.after(world.spread(0.1, 3_000), () => this.stop(machine, () => ++back === machines.length && done()))
    }
  }

  /** The last two machines are not lost. They come back after the other one had time to adopt them. */
  private lose(machine: Machine, done: () => void): void {
    const { site: { database, history }, world } = this
    if (database === undefined || world.chance(0.5)) machine.losePower()
    else machine.kill()
    if (this.machines.length <= 2) {
      const back = this.halt(machine, done)
      return void world.after(longestMillis, () => machine.start(back))
    }
    this.machines = this.machines.filter((other) => other !== machine)
    history.outage(machine.name)
    history.lost.set(machine.name, world.now)
    if (database === undefined) {
      history.emptied.push({ node: machine.name, at: world.now })
      history.lostDisks.push(new LostDisk(machine, this.machines, world.now))
    }
    // The other nodes need this time to notice it and to publish the wills.
    world.after(database === undefined ? 30_000 : 12_000, done)
  }

  /** Nothing excuses a loss, because the replicas are current. */
  private loseAndRemove(machine: Machine, done: () => void): void {
    const { site: { history }, world } = this
    const { workers } = machine
    this.machines = this.machines.filter((other) => !workers.includes(other))
    for (const worker of workers) {
      worker.losePower()
      history.outage(worker.name)
      history.lost.set(worker.name, world.now)
    }
    history.count("load", "machines lost with current replicas")
    if (world.chance(0.4)) this.strikeAdopter(faultsOfAHost)
    const operator = world.pick(this.machines)
    const remove = () => operator.remove(machine.name.replace(/-\d+@/, "@"), {}, () => {})
    const removeUntilBegun = () => {
      const begun = (one: Machine) => one.broker?.builtIn.records.of(adoptionKind).size === workers.length
      if (this.machines.some(begun)) return this.whenAdopted(() => void world.after(15_000, done))
      if (operator.broker !== undefined) remove()
      world.after(2_000, removeUntilBegun)
    }
    world.after(world.spread(5_000, 45_000), removeUntilBegun)
  }

  /** The machine loses its power, and returns with other disks. */
  private replaceDisks(machine: Machine, downMillis: number, replace: (worker: Machine) => void, done: () => void) {
    const { site: { history }, world } = this
    const { workers } = machine
    const others = this.machines.filter((other) => !workers.includes(other))
    // The backup node first waits for the returned node to publish the wills.
    const back = afterAll(workers.length, () => void world.after(25_000, done))
    const unreplicated = workers.filter((worker) => !hasCurrentReplica(worker))
    if (unreplicated.length === 0) history.count("load", "disks replaced with current replicas")
    if (unreplicated.length === 0 && world.chance(0.3)) this.strikeAdopter(["crash during moves", "freeze"])
    for (const worker of workers) worker.losePower()
    for (const worker of unreplicated) history.lostDisks.push(new LostDisk(worker, others, world.now))
    for (const worker of workers) {
      const started = this.halt(worker, back)
      history.emptied.push({ node: worker.name, at: world.now })
      replace(worker)
      world.after(downMillis + world.between(0, 300), () => worker.start(started))
    }
  }

  /** The machine is lost, and the operator gives its disk to another node. A copy of that disk may start later. */
  private salvage(machine: Machine, done: () => void): void {
    const { site: { history }, world } = this
    const { workers } = machine
    for (const worker of workers) worker.losePower()
    this.machines = this.machines.filter((other) => !workers.includes(other))
    const ends = workers.map(({ name }) => history.outage(name))
    const directory = machine.salvageDisks(workers.map(({ disk }) => disk.clone()))
    const host = world.pick(this.machines)
    const reappear = () => {
      const back = afterAll(workers.length, done)
      for (const end of ends) end()
      for (const { name } of workers) history.emptied.push({ node: name, at: world.now })
      this.machines = [...this.machines, ...workers]
      for (const worker of workers) worker.start(this.halt(worker, back))
    }
    const adopted = () => {
      if (world.chance(0.5)) return reappear()
      for (const { name } of workers) history.lost.set(name, world.now)
      done()
    }
    const adopt = () =>
      host.adopt(directory, (refusal) => refusal ? world.after(1_000, adopt) : this.whenAdopted(adopted))
    world.after(world.spread(5_000, 45_000), adopt)
  }

  /** Waits until each running node knows that all adoptions are done. */
  private whenAdopted(done: () => void): void {
    const isOver = ({ broker }: Machine) =>
      broker !== undefined && [...broker.builtIn.records.of(adoptionKind).all()].every(({ state }) => state === "done")
    this.world.after(500, () => this.machines.every(isOver) ? done() : this.whenAdopted(done))
  }

  /** The next node that starts a recovery broker gets a fault. */
  private strikeAdopter(faults: ReadonlyArray<Fault>): void {
    const { machines, world } = this
    for (const machine of machines) {
      machine.onRecovery = () => {
        for (const other of machines) other.onRecovery = () => {}
        world.after(world.spread(1, 1_000), () => this.begin(world.pick(faults), machine))
      }
    }
  }

  /** The machines leave at about the same time, as the workers of one node do. At least one machine stays. */
  private leave(chosen: ReadonlyArray<Machine>, done: () => void): void {
    const { world } = this
    const machines = chosen.slice(0, this.machines.length - 1)
    const names = machines.map(({ name }) => name)
    let left = 0
    for (const machine of machines) {
      world.after(world.spread(0.1, 50), () => machine.leave(names, () => ++left === machines.length && done()))
    }
  }

  /** Returns the function to call when the machine runs again. */
  private halt(machine: Machine, done: () => void, cause?: Cause): () => void {
    const end = this.site.history.outage(machine.name, "*", cause)
    this.halted.add(machine)
    return () => {
      this.halted.delete(machine)
      end()
      done()
    }
  }

  /** The standby lags, the primary fails, and the standby is promoted. There is only one standby. */
  private failOver(done: () => void, withPrimary = () => {}): void {
    const { site: { database }, world } = this
    if (database.standby.isLagging) return void world.after(1_000, () => this.failOver(done, withPrimary))
    const promote = database.lag()
    world.after(world.spread(1, 5_000), () => {
      const start = this.stopDatabase(done)
      withPrimary()
      world.after(world.spread(50, 15_000), both(promote, start))
    })
  }

  /** Returns the function that starts it again. */
  private stopDatabase(done: () => void): () => void {
    const { database, history } = this.site
    const stop = { from: this.world.now, until: Infinity }
    history.databaseStops.push(stop)
    return both(database.server.stop(), () => {
      stop.until = this.world.now
      done()
    })
  }

  /** Returns the function that heals the cuts. */
  private cut(cuts: ReadonlyArray<[string, string]>, done: () => void): () => void {
    const { history, network } = this.site
    const ends = [network.cut(cuts), ...cuts.map(([from, to]) => history.outage(from, to, "cut")), done]
    return () => ends.forEach((end) => end())
  }
}

/** The cuts in both directions between two sides. */
const apart = (side: ReadonlyArray<string>, others: ReadonlyArray<string>): ReadonlyArray<[string, string]> =>
  side.flatMap((one) => others.flatMap((other) => [[one, other], [other, one]]))

/** Returns a function whose last call runs `done`. */
const afterAll = (calls: number, done: () => void) => () => {
  if (--calls === 0) done()
}

const both = (first: () => void, second: () => void) => () => {
  first()
  second()
}
