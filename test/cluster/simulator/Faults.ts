// The faults of a run. Each one begins at once and ends by itself.
import type { Machine } from "./Machine.ts"
import type { Network } from "./Network.ts"
import type { Cause, RunHistory } from "./RunHistory.ts"

export const passingFaults = [
  "crash",
  "crash after return",
  "power failure",
  "crash during moves",
  "stop",
  "rolling restart",
  "two stop",
  "all stop",
  "freeze",
  "split",
  "one-way cut",
  "slow disk",
  "clock error"
] as const

/** The cluster has fewer nodes after these. So a run has at most one of them, at its end. */
export const finalFaults = ["lost machine", "leave", "two leave", "return and leave"] as const

export type Fault = (typeof passingFaults)[number] | (typeof finalFaults)[number]

/** A fault lasts this long at most. */
const longestMillis = 30_000

export class Faults {
  /** The number of faults that have not ended. */
  active = 0
  private readonly network: Network
  private readonly machines: ReadonlyArray<Machine>
  private readonly history: RunHistory
  /** Machines that are down, frozen or stopping. */
  private readonly halted = new Set<Machine>()

  constructor(network: Network, machines: ReadonlyArray<Machine>, history: RunHistory) {
    this.network = network
    this.machines = machines
    this.history = history
  }

  begin(fault: Fault, machine: Machine): void {
    const { world } = this.network
    this.active++
    this.whenRunning(machine, () => {
      world.trace?.(`FAULT ${fault} of ${machine.name}`)
      this.history.count("fault", fault)
      this.history.faults.push(world.now)
      this.cause(fault, machine, () => {
        world.trace?.(`FAULT ${fault} of ${machine.name} is over`)
        this.active--
      })
    })
  }

  private whenRunning(machine: Machine, run: () => void): void {
    const { world } = this.network
    if (this.halted.has(machine)) world.after(world.spread(50, 1_000), () => this.whenRunning(machine, run))
    else run()
  }

  private cause(fault: Fault, machine: Machine, done: () => void): void {
    const { history, network: { world } } = this
    const { name } = machine
    const others = this.machines.map((other) => other.name).filter((other) => other !== name)
    const later = (run: () => void) => void world.after(world.spread(200, longestMillis), run)
    const restart = (then: () => void) => {
      machine.kill()
      later(() => machine.start(then))
    }
    switch (fault) {
      case "crash":
        return restart(this.halt(machine, done))
      case "crash after return": {
        const back = this.halt(machine, done)
        return restart(() => world.after(world.spread(20, 1_000), () => restart(back)))
      }
      case "power failure": {
        const back = this.halt(machine, done)
        machine.losePower()
        return later(() => machine.start(back))
      }
      case "crash during moves": {
        const back = this.halt(machine, done)
        if (world.chance(0.5)) machine.kill()
        else machine.losePower()
        return void world.after(world.spread(200, 3_000), () => machine.start(back))
      }
      case "stop":
        return this.stop(machine, done)
      case "rolling restart":
        return this.roll(this.startingWith(machine), done)
      case "two stop":
        return this.stopTogether(this.startingWith(machine).slice(0, 2), done)
      case "all stop":
        return this.stopTogether(this.machines, done)
      case "freeze": {
        const back = this.halt(machine, done, "freeze")
        machine.process.frozen = []
        return later(() => {
          world.thaw(machine.process)
          back()
        })
      }
      case "split": {
        const side = others.length > 2 && world.chance(0.5) ? [name, others.pop()] : [name]
        return later(this.cut(side.flatMap((one) => others.flatMap((other) => [[one, other], [other, one]])), done))
      }
      case "one-way cut":
        return later(this.cut([[name, world.pick(others)]], done))
      case "slow disk":
        machine.disk.slowness = world.spread(20, 500)
        return later(() => {
          machine.disk.slowness = 0
          done()
        })
      case "clock error":
        machine.process.clockError = world.spread(100, 180_000) * world.pick([-1, 1])
        history.clockChanges.push(world.now)
        return done()
      case "lost machine":
        history.outage(name)
        history.lost.set(name, world.now)
        machine.losePower()
        // The other nodes need this time to notice it and to publish the wills.
        return void world.after(30_000, done)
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
    const { world } = this.network
    this.whenRunning(machine, () => {
      world.trace?.(`FAULT ${machine.name} stops`)
      this.halted.add(machine)
      machine.stop(() => {
        const back = this.halt(machine, done)
        world.after(world.spread(200, longestMillis), () => machine.start(back))
      })
    })
  }

  /** Some operators stop the next machine as soon as the former one listens. */
  private roll([machine, ...rest]: ReadonlyArray<Machine>, done: () => void): void {
    const { world } = this.network
    if (machine === undefined) return done()
    this.stop(machine, () => world.after(world.spread(10, 5_000), () => this.roll(rest, done)))
  }

  private stopTogether(machines: ReadonlyArray<Machine>, done: () => void): void {
    const { world } = this.network
    let back = 0
    for (const machine of machines) {
      world.after(world.spread(0.1, 3_000), () => this.stop(machine, () => ++back === machines.length && done()))
    }
  }

  /** The machines leave at about the same time, as the workers of one node do. */
  private leave(machines: ReadonlyArray<Machine>, done: () => void): void {
    const { world } = this.network
    const names = machines.map(({ name }) => name)
    let left = 0
    for (const machine of machines) {
      world.after(world.spread(0.1, 50), () =>
        machine.run(machine.broker.clusteredNode.leave(names), () => {
          machine.kill()
          if (++left === machines.length) done()
        }))
    }
  }

  /** Returns the function to call when the machine runs again. */
  private halt(machine: Machine, done: () => void, cause?: Cause): () => void {
    const end = this.history.outage(machine.name, "*", cause)
    this.halted.add(machine)
    return () => {
      this.halted.delete(machine)
      end()
      done()
    }
  }

  /** Returns the function that heals the cuts. */
  private cut(cuts: ReadonlyArray<[string, string]>, done: () => void): () => void {
    const ends = [this.network.cut(cuts), ...cuts.map(([from, to]) => this.history.outage(from, to, "cut")), done]
    return () => ends.forEach((end) => end())
  }
}
