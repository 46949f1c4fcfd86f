// The single actor of the cluster. In its turns, the parts (membership, routes, forwarder, directory, replicas) get
// their frames, ticks and changes of links. Sockets leave input and wake it. Other actors also call parts in their own
// turns: publishers forward messages, the router reports filters, the registry claims client ids, and the owners of
// replicated data report changes.
// Invariants: only this actor gives frames to the parts. After a link went down, a part gets nothing more from that
// link.
import { Actor } from "../otp/Actor.ts"
import type { Scheduler } from "../otp/Scheduler.ts"
import type { BusPart } from "./Bus.ts"
import { Parts } from "./Parts.ts"

/** Carries the frames. Links.ts implements it. */
export interface Carrier {
  /** Passes received frames and changes of links to the parts. */
  work(parts: BusPart): void
  /** Called before the parts get their `tick`, with the time in ms since 1970. */
  tick(now: number): void
  /** Called at the end of the actor's life. Closes every link and tells the parts. */
  close(parts: BusPart): void
}

/** Limit of requests from other actors and the administrator that wait for the cluster's turn. */
const mostTasks = 65_536

export class Cluster extends Actor {
  readonly parts = new Parts()
  private readonly carrier: Carrier
  private tasks: Array<() => void> = []
  private tickDue = false

  constructor(scheduler: Scheduler, carrier: Carrier) {
    super("cluster", scheduler)
    this.carrier = carrier
  }

  /** Call this before the first link is up. */
  add(...parts: ReadonlyArray<BusPart>): this {
    for (const part of parts) this.parts.add(part)
    return this
  }

  /** Runs the task in the cluster's turn. Returns false if too many tasks wait or the cluster has ended. */
  post(task: () => void): boolean {
    if (this.ended || this.tasks.length >= mostTasks) return false
    this.tasks.push(task)
    this.wake()
    return true
  }

  /** Called about every 100 ms. */
  onTimer(): void {
    this.tickDue = true
    this.wake()
  }

  protected override receive(): void {
    if (this.tickDue) {
      this.tickDue = false
      this.carrier.tick(this.scheduler.now)
      this.carrier.work(this.parts)
      this.parts.tick(this.scheduler.now)
    }
    const tasks = this.tasks
    if (tasks.length > 0) {
      this.tasks = []
      let done = 0
      try {
        while (done < tasks.length) tasks[done++]?.()
      } finally {
        // After a crash, the next life runs the remaining tasks.
        if (done < tasks.length) this.tasks = [...tasks.slice(done), ...this.tasks]
      }
    }
    this.carrier.work(this.parts)
  }

  protected override closed(): void {
    this.carrier.close(this.parts)
  }
}
