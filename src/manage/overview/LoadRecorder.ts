// Reads the counters once a second, and keeps the load of the last hour and the reasons of dropped messages.
// Time and memory do not depend on the number of clients or messages.
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { CurrentLoad, Load, LoadHistory } from "./api.ts"

export type DropCounter = Extract<keyof Counters, `${"deliveries" | "forward"}_dropped_${string}`>

/** A series of messages that were dropped for one reason. A pause of five minutes ends the series. */
export interface Drops {
  readonly since: number
  readonly until: number
  readonly count: number
}

interface Reading {
  readonly at: number
  readonly received: number
  readonly sent: number
  readonly dropped: number
}

const stepMillis = 10_000
const steps = 360
/** Six readings span five seconds. */
const readingsKept = 6
const dropPauseMillis = 5 * 60_000

const isDropCounter = (name: string): name is DropCounter => /^(?:deliveries|forward)_dropped_/.test(name)

type Services = Pick<ConnectionServices, "counters" | "scheduler" | "wheel">

export class LoadRecorder {
  readonly drops = new Map<DropCounter, Drops>()
  private readonly dropTotals: Map<DropCounter, number>
  private readonly services: Services
  private readonly readings: Array<Reading> = []
  private readonly loads: Array<Load> = []
  private stepStart: Reading
  private stepEnd: number

  constructor(services: Services) {
    this.services = services
    this.dropTotals = new Map(Object.keys(services.counters).filter(isDropCounter).map((name) => [name, 0]))
    this.stepStart = this.read()
    this.stepEnd = this.stepStart.at + stepMillis
    this.onTimer()
  }

  get current(): CurrentLoad {
    const load = this.between(this.readings[0] ?? this.stepStart, this.readings.at(-1) ?? this.stepStart)
    return { ...load, connects: this.services.counters.clients_connected_total }
  }

  get history(): LoadHistory {
    const series = (name: keyof Load) => this.loads.map((load) => load[name])
    return {
      until: Math.round(this.services.scheduler.clock.toSystemTime(this.stepEnd - stepMillis)),
      step_seconds: stepMillis / 1000,
      clients: series("clients"),
      in_per_second: series("in_per_second"),
      out_per_second: series("out_per_second"),
      dropped_per_second: series("dropped_per_second")
    }
  }

  onTimer(): void {
    const reading = this.read()
    if (this.readings.push(reading) > readingsKept) this.readings.shift()
    if (reading.at >= this.stepEnd) {
      // After a pause of the whole process, several steps have ended.
      const ended = Math.floor((reading.at - this.stepEnd) / stepMillis) + 1
      this.loads.push(...new Array<Load>(Math.min(ended, steps)).fill(this.between(this.stepStart, reading)))
      this.loads.splice(0, this.loads.length - steps)
      this.stepStart = reading
      this.stepEnd += ended * stepMillis
    }
    this.services.wheel.schedule(reading.at + 1_000, this)
  }

  private read(): Reading {
    const { counters, scheduler: { now } } = this.services
    let dropped = 0
    for (const [name, before] of this.dropTotals) {
      const total = counters[name]
      const { count = 0, since = now, until = now } = this.drops.get(name) ?? {}
      if (total > before) this.drops.set(name, { since, until: now, count: count + total - before })
      else if (now - until > dropPauseMillis) this.drops.delete(name)
      this.dropTotals.set(name, total)
      dropped += total
    }
    const received = counters.messages_received_qos0_total + counters.messages_received_qos1_total +
      counters.messages_received_qos2_total
    return { at: now, received, sent: counters.publishesSent, dropped }
  }

  private between(first: Reading, last: Reading): Load {
    const { counters } = this.services
    const rate = (name: keyof Reading) =>
      Math.round((last[name] - first[name]) * 10_000 / Math.max(1_000, last.at - first.at)) / 10
    return {
      clients: counters.clients_connected_total - counters.clients_disconnected_total,
      in_per_second: rate("received"),
      out_per_second: rate("sent"),
      dropped_per_second: rate("dropped")
    }
  }
}
