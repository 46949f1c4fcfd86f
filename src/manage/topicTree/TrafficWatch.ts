// Lets Traffic count messages only while somebody asks for the topic tree or the rates of clients.
// Counting stops two minutes after the last request. A message then costs only one comparison. After an hour the memory
// is free.
import type { Work } from "../../base/otp/inSlices.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import { tenantOfTopic } from "../../config/tenantNames.ts"
import { type Meter, Traffic } from "./Traffic.ts"

/** This is long enough to go to a terminal, publish something and come back. */
const countMillis = 2 * 60_000
const keepMillis = 60 * 60_000
/** A full tree is cleared at this age, so that old topics do not keep new ones out. Small tenants keep theirs. */
const renewMillis = 10 * 60_000

/** The cost of adding a topic (otp/inSlices.ts). */
const costOfName = 5

type Services = Pick<ConnectionServices, "observers" | "removals" | "scheduler" | "topics" | "wheel">

export class TrafficWatch {
  private traffic: Traffic | undefined
  /** It is `traffic` while that counts messages. */
  private counting: Traffic | undefined
  private madeAt = 0
  private askedAt = 0
  private countsSince = 0
  private namedSince = -1
  private readonly services: Services
  private readonly maxBytes: () => number

  constructor(services: Services, maxBytes: () => number) {
    this.services = services
    this.maxBytes = maxBytes
  }

  /** Undefined while no messages are counted. */
  get current(): Traffic | undefined {
    return this.counting
  }

  /** Starts to count, or goes on with it. */
  look(): Traffic {
    const { scheduler } = this.services
    const now = this.askedAt = scheduler.refresh()
    if (this.traffic === undefined) this.schedule()
    if (this.traffic === undefined || (this.traffic.memory.isFull && now - this.madeAt > renewMillis)) {
      if (this.traffic?.memory.isShared) this.traffic.memory.clearLargest()
      else this.traffic = new Traffic(scheduler, this.maxBytes())
      this.madeAt = now
    }
    if (this.counting !== this.traffic) this.countsSince = now
    this.countIn(this.traffic)
    this.traffic.memory.maxBytes = this.maxBytes()
    this.traffic.settle()
    return this.traffic
  }

  /** Begins anew, without the topics and values so far. */
  forget(): void {
    if (this.traffic === undefined) return
    const { scheduler } = this.services
    this.traffic = new Traffic(scheduler, this.maxBytes())
    this.countsSince = this.madeAt = scheduler.now
    if (this.counting !== undefined) this.countIn(this.traffic)
  }

  /** Adds the topics in the router's cache. The router has seen them while counting was off. */
  *addKnownNames(): Work<void> {
    const traffic = this.look()
    if (this.namedSince === this.countsSince) return
    this.namedSince = this.countsSince
    for (const { isSystem, route, text } of this.services.topics.cached) {
      // The topic of a denied message has no route.
      const isNew = route !== undefined && !isSystem && !traffic.topics.has(text) &&
        !this.services.removals.wasRemoved(tenantOfTopic(text))
      if (isNew) traffic.add(text)
      yield isNew ? costOfName : 1
    }
  }

  rateOf(meter: Meter | undefined): number {
    return meter?.perSecond(this.services.scheduler.now, this.countsSince) ?? 0
  }

  onTimer(): void {
    const { now } = this.services.scheduler
    this.traffic?.settle()
    this.traffic?.closeUnwanted()
    if (now - this.askedAt > countMillis) this.countIn(undefined)
    if (now - this.askedAt > keepMillis) this.traffic = undefined
    else this.schedule()
  }

  private countIn(traffic: Traffic | undefined): void {
    if (traffic === this.counting) return
    this.counting = traffic
    this.services.observers.set(this, traffic ? { messageAccepted: (message) => traffic.count(message) } : null)
  }

  private schedule(): void {
    this.services.wheel.schedule(this.services.scheduler.now + 1_000, this)
  }
}
