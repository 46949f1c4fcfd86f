// Reads the counters once a second, or less often on a quiet node. Keeps the present load.
// Every ten seconds it adds a sample to the curves.
// Time and memory do not depend on the number of clients or messages.
import { Record } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { CurrentLoad, Load, LoadHistory } from "./api.ts"
import { type CurveName, curveNames, type CurveRange, curveRanges, type SubjectKind } from "./curveNames.ts"
import type { Curves, Sample } from "./Curves.ts"

type DropCounter = Extract<keyof Counters, `${"deliveries" | "forward"}_dropped_${string}`>

/** The figures besides the load. In place of a rate, a part gives the total of its counter. */
export interface NodeFigures {
  readonly broker: Sample["figures"]
  readonly parts: ReadonlyArray<Sample>
}

interface Reading {
  readonly at: number
  readonly received: number
  readonly sent: number
  readonly dropped: number
}

const { stepMillis, steps } = curveRanges.hour
/** Each save is a write to the disk, which may be a memory card. */
const saveMillis = 5 * 60_000
/** With fewer messages since the last save, the curves would cost more than the traffic that they show. */
const idleMessages = 100
const idleSaveMillis = 6 * 60 * 60_000
/** The present load is the mean of this time. */
const presentMillis = 5_000

const isDropCounter = (name: string): name is DropCounter => /^(?:deliveries|forward)_dropped_/.test(name)

const rateNames = Record.map(
  curveNames,
  (names: ReadonlyArray<CurveName>) => names.filter((name) => name.endsWith("_per_second"))
)

type Services = Pick<ConnectionServices, "counters" | "scheduler" | "wheel">

export class LoadRecorder {
  readonly neededAt = Infinity
  private readonly dropCounters: ReadonlyArray<DropCounter>
  private readonly services: Services
  private readonly readings: Array<Reading> = []
  private readonly curves: Curves
  private readonly readFigures: () => NodeFigures
  private readonly startedAt: number
  /** The figures of the last step, by kind and name. */
  private totals = new Map<string, Sample["figures"]>()
  private saved: Reading
  private stepStart: Reading
  private stepEnd: number

  constructor(services: Services, curves: Curves, readFigures: () => NodeFigures) {
    this.services = services
    this.curves = curves
    this.readFigures = readFigures
    this.dropCounters = Object.keys(services.counters).filter(isDropCounter)
    this.stepStart = this.read()
    this.saved = this.stepStart
    this.startedAt = this.stepStart.at
    this.stepEnd = this.stepStart.at + stepMillis
    this.onTimer()
  }

  get current(): CurrentLoad {
    if (this.services.scheduler.now - (this.readings.at(-1)?.at ?? 0) >= 1_000) this.keep(this.read())
    const load = this.between(this.readings[0] ?? this.stepStart, this.readings.at(-1) ?? this.stepStart)
    return { ...load, connects: this.services.counters.clients_connected_total }
  }

  curvesOf(kind: SubjectKind, name: string, range: CurveRange): ReturnType<Curves["read"]> {
    return this.curves.read(kind, name, range, this.stepEnd - 1.5 * stepMillis)
  }

  /** The steps since the start, which have no gaps. */
  get history(): LoadHistory {
    const { curves } = this.curvesOf("broker", "", "hour")
    const first = Math.max(0, steps + 1 - Math.round((this.stepEnd - this.startedAt) / stepMillis))
    const series = (name: keyof Load) => curves[name]?.slice(first).map((one) => Math.round(10 * (one ?? 0)) / 10) ?? []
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
    this.keep(reading)
    this.services.wheel.schedule(reading.at + 1_000, this)
    if (reading.at >= this.stepEnd) this.endStep(reading)
  }

  private keep(reading: Reading): void {
    const { readings } = this
    readings.push(reading)
    while (reading.at - (readings[1] ?? reading).at >= presentMillis) readings.shift()
  }

  private endStep(reading: Reading): void {
    const samples = this.samplesUntil(reading)
    // After a pause of the whole process, several steps have ended.
    const ended = Math.floor((reading.at - this.stepEnd) / stepMillis) + 1
    this.stepStart = reading
    this.stepEnd += ended * stepMillis
    for (let age = Math.min(ended, steps); age > 0; age--) {
      this.curves.add(this.stepEnd - (age + 0.5) * stepMillis, samples)
    }
    const isIdle = reading.received + reading.sent - this.saved.received - this.saved.sent < idleMessages
    if (reading.at - this.saved.at < (isIdle ? idleSaveMillis : saveMillis)) return
    this.saved = reading
    this.curves.save()
  }

  private samplesUntil({ at, dropped, received, sent }: Reading): ReadonlyArray<Sample> {
    const { broker, parts } = this.readFigures()
    const load = { clients: this.clients, in_per_second: received, out_per_second: sent, dropped_per_second: dropped }
    const all: ReadonlyArray<Sample> = [{ kind: "broker", name: "", figures: { ...broker, ...load } }, ...parts]
    const { totals } = this
    this.totals = new Map()
    return all.map(({ figures, kind, name }) => {
      const id = `${kind} ${name}`
      this.totals.set(id, figures)
      const withRates = { ...figures }
      for (const curve of rateNames[kind]) {
        const total = figures[curve] ?? 0
        const before = totals.get(id)?.[curve] ?? 0
        // A counter begins again when its part is replaced.
        withRates[curve] = (total < before ? total : total - before) * 1000 / (at - this.stepStart.at)
      }
      return { kind, name, figures: withRates }
    })
  }

  private get clients(): number {
    const { counters } = this.services
    return counters.clients_connected_total - counters.clients_disconnected_total
  }

  private read(): Reading {
    const { counters, scheduler: { now } } = this.services
    const dropped = sumOf(this.dropCounters, (name) => counters[name])
    const received = counters.messagesReceived
    return { at: now, received, sent: counters.publishesSent, dropped }
  }

  private between(first: Reading, last: Reading): Load {
    const rate = (name: keyof Reading) =>
      Math.round((last[name] - first[name]) * 10_000 / Math.max(1_000, last.at - first.at)) / 10
    return {
      clients: this.clients,
      in_per_second: rate("received"),
      out_per_second: rate("sent"),
      dropped_per_second: rate("dropped")
    }
  }
}
