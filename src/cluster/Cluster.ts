// The single actor of the cluster. In its turn it gives frames, changes of links and ticks to the parts: membership,
// routes, forwarder, index, moves and replicas. Sockets leave input and wake it, and other code posts tasks.
// Some methods of the parts also run in other turns: publishers match routes and queue messages, the router and the
// retainer note their changes, the registry and the sessions read the index and note tokens and connection records,
// and the management API reads.
// Invariant: a part gets frames only in this actor's turn, and none from a link that went down.
import { Actor } from "../base/otp/Actor.ts"
import type { Scheduler } from "../base/otp/Scheduler.ts"
import { type BusPart, Parts } from "./Bus.ts"

/** Carries the frames. Links.ts implements it. */
export interface Carrier {
  /** Passes received frames and changes of links to the parts. */
  work(parts: Parts): void
  /** Called before the parts get their `tick`, with the time in ms since 1970. */
  tick(now: number): void
  /** Called at the end of the actor's life. Closes every link and tells the parts. */
  close(parts: Parts): void
}

/** Limit of requests from other actors and the administrator that wait for the cluster's turn. */
const maxTasks = 65_536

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
    if (this.ended || this.tasks.length >= maxTasks) return false
    this.tasks.push(task)
    this.wake()
    return true
  }

  /** Called about every 100 ms, and every 200 ms in a large cluster. */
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
