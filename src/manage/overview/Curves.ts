// The time series of one node: a round-robin archive with a mean for each step of the last hour, day and week. A record
// in the store holds a few steps of one subject, so a save writes little and a damaged record costs little.
// Steps are numbered by the broker's clock. Those of earlier runs keep their system time, whatever the clock does later.
// Invariant: the number of subjects and of their chunks is bounded. Only newer chunks push a chunk out, time does not.
import { Effect, Record } from "effect"
import { Buffer } from "node:buffer"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { setupProblem, upkeepFailed } from "../../metrics/generalAlerts.ts"
import { storeFailing } from "../../store/alerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, RecordRow } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { curveKind } from "../../store/StoredState.ts"
import {
  type CurveName,
  curveNames,
  type CurveRange,
  curveRanges,
  joinValues,
  rounded,
  type SubjectKind
} from "./curveNames.ts"

/** The figures of the broker, or of one bridge, message rule or stream. The broker has the name "". */
export interface Sample {
  readonly kind: SubjectKind
  readonly name: string
  readonly figures: Readonly<Partial<Record<CurveName, number | undefined>>>
}

interface Chunk {
  /** A row for each step: the number of its samples, then the mean of each curve. */
  readonly cells: Float32Array
  isSaved: boolean
}

/** For each range, the chunks by their numbers, the oldest first. */
type Subject = Readonly<Record<CurveRange, Map<number, Chunk>>>

/** The end of a run by the broker's clock, and how far the system clock was ahead then. */
type Run = readonly [until: number, behind: number]

type CurveJournal = Pick<Journal, "deleteRecordLazily" | "putRecordLazily"> & {
  readonly admission: Pick<Journal["admission"], "takesOptionalRecords">
}

/** The broker itself, and 64 bridges, message rules and streams. */
const maxSubjects = 65
const maxRuns = 32
const chunkSteps = 12
/** A deletion makes the store run a checkpoint. So old chunks are deleted together, at most this often, in ms. */
const pruneMillis = 6 * 60 * 60_000
const runsKey = "runs"
const ranges = Record.keys(curveRanges)
const weekMillis = curveRanges.week.steps * curveRanges.week.stepMillis

const makeSubject = (): Subject => Record.map(curveRanges, () => new Map())

const lastSampleOf = ({ hour }: Subject): number =>
  (Math.max(0, ...hour.keys()) + 1) * chunkSteps * curveRanges.hour.stepMillis

export class Curves {
  /** The subjects of the last samples for which there was no room. */
  leftOut = 0
  private readonly subjects = new Map<string, Subject>()
  private readonly clock: Pick<SteadyClock, "behind" | "now">
  private readonly log: Pick<EventLog, "warning">
  private earlierRuns: ReadonlyArray<Run> = []
  private storedKeys = new Set<string>()
  private prunedAt = -Infinity
  private hasSamples = false
  private isBehind = false
  /** Undefined while nothing is stored. */
  private journal: CurveJournal | undefined

  constructor(clock: Curves["clock"], log: Curves["log"]) {
    this.clock = clock
    this.log = log
  }

  /** Takes the samples of all present subjects. `at` is a time of the broker's clock. */
  add(at: number, samples: ReadonlyArray<Sample>): void {
    const present = new Map(samples.map((sample) => [`${sample.kind} ${sample.name}`, sample]))
    this.forgetRemoved(at, present)
    let leftOut = 0
    for (const [id, sample] of present) {
      if (this.subjects.size >= maxSubjects && !this.subjects.has(id)) leftOut++
      else {
        const subject = getOrInsert(this.subjects, id, makeSubject)
        const values = curveNames[sample.kind].map((name) => sample.figures[name] ?? NaN)
        for (const range of ranges) addTo(subject[range], range, at, values)
      }
    }
    if (leftOut > this.leftOut) {
      this.log.warning("some bridges, message rules or streams have no curves", { left_out: leftOut }, setupProblem)
    }
    this.leftOut = leftOut
    this.hasSamples = true
  }

  /** The last value is for the step that contains `at`. A step without a sample is null. */
  read(kind: SubjectKind, name: string, range: CurveRange, at: number) {
    const { stepMillis } = curveRanges[range]
    const rows = this.rowsOf(`${kind} ${name}`, range, at)
    const curves: Record<string, ReadonlyArray<number | null>> = Object.fromEntries(
      curveNames[kind].map((curve, column) => [curve, rows.map((row) => rounded(row?.[1 + column] ?? NaN))])
    )
    const until = (Math.floor(at / stepMillis) + 1) * stepMillis + this.clock.behind
    return { until, step_seconds: stepMillis / 1000, curves }
  }

  /** Adds the past of a former worker to the steps that this one has too, and deletes it there. Both have to save. */
  takeOver(other: Curves): void {
    const now = this.clock.now()
    for (const [id, subject] of this.subjects) {
      const names = Record.toEntries(curveNames).find(([kind]) => id.startsWith(`${kind} `))?.[1] ?? []
      for (const range of ranges) {
        const theirs = other.rowsOf(id, range, now + this.clock.behind - other.clock.behind)
        for (const [index, row] of this.rowsOf(id, range, now).entries()) {
          for (const [column, name] of names.entries()) {
            const values = [row, theirs[index]].map((one) => one?.[1 + column] ?? NaN).filter(Number.isFinite)
            if (row !== undefined && values.length > 0) row[1 + column] = joinValues(name, values)
          }
        }
        for (const chunk of subject[range].values()) chunk.isSaved = false
      }
    }
    other.subjects.clear()
    other.prunedAt = -Infinity
    this.hasSamples = other.hasSamples = true
  }

  /** The rows share their memory with the chunks. */
  private rowsOf(id: string, range: CurveRange, at: number): ReadonlyArray<Float32Array | undefined> {
    const { stepMillis, steps } = curveRanges[range]
    const { behind } = this.clock
    const last = Math.floor(at / stepMillis)
    const rows = new Array<Float32Array | undefined>(steps).fill(undefined)
    for (const [number, { cells }] of this.subjects.get(id)?.[range] ?? []) {
      const width = cells.length / chunkSteps
      for (let row = 0; row < chunkSteps; row++) {
        if (cells[row * width] === 0) continue
        const step = number * chunkSteps + row
        const [, behindThen = behind] = this.earlierRuns.find(([until]) => step * stepMillis < until) ?? []
        const index = step + Math.round((behindThen - behind) / stepMillis) - last + steps - 1
        if (index >= 0 && index < steps) rows[index] = cells.subarray(row * width)
      }
    }
    return rows
  }

  /** Reads the past, and lets `save` write from now on. It never fails, because the broker can do without curves. */
  restore(engine: Pick<Engine, "readRecords">, journal: CurveJournal): Effect.Effect<void> {
    const take = (row: RecordRow) => {
      this.storedKeys.add(row.key)
      if (!this.load(row)) this.log.warning("store: a part of a curve cannot be read", { key: row.key }, upkeepFailed)
    }
    return eachRecord(engine, curveKind, take).pipe(
      Effect.map(() => void (this.journal = journal)),
      Effect.catch(({ message: reason }) =>
        Effect.sync(() =>
          this.log.warning("store: curves cannot be read, and new ones are not stored", { reason }, upkeepFailed)
        )
      )
    )
  }

  /** Writes what has changed. Nobody waits for it. If the store is full or fails, a later save catches up. */
  save(): void {
    const { clock, journal } = this
    if (journal === undefined || !this.hasSamples) return
    const wasBehind = this.isBehind
    this.isBehind = !journal.admission.takesOptionalRecords
    if (this.isBehind && !wasBehind) {
      this.log.warning("store: curves are not stored while it is full or fails", {}, storeFailing)
    }
    if (this.isBehind) return
    const keys = new Set([runsKey])
    for (const [id, subject] of this.subjects) {
      for (const range of ranges) {
        for (const [number, chunk] of subject[range]) {
          const key = `${range} ${String(number).padStart(12, "0")} ${id}`
          keys.add(key)
          if (!chunk.isSaved) journal.putRecordLazily(curveKind, key, writeCells(chunk.cells))
          chunk.isSaved = true
        }
      }
    }
    if (clock.now() - this.prunedAt >= pruneMillis) this.prunedAt = clock.now()
    else for (const key of this.storedKeys) keys.add(key)
    for (const key of this.storedKeys) if (!keys.has(key)) journal.deleteRecordLazily(curveKind, key)
    const runs = [...this.earlierRuns, [clock.now(), clock.behind]]
      .filter(([, behind], index, all) => behind !== all[index + 1]?.[1]).slice(-maxRuns)
    journal.putRecordLazily(curveKind, runsKey, Buffer.from(runs.map((run) => run.join(" ")).join("\n")))
    this.storedKeys = keys
  }

  /** A removed subject stays for a week, or until a new one needs its room. */
  private forgetRemoved(at: number, present: ReadonlyMap<string, Sample>): void {
    if ([...this.subjects.keys()].every((id) => present.has(id))) return
    const removed = [...this.subjects].filter(([id]) => !present.has(id))
      .map(([id, subject]) => ({ id, since: lastSampleOf(subject) })).sort((one, other) => one.since - other.since)
    const surplus = present.size + removed.length - maxSubjects
    for (const [index, { id, since }] of removed.entries()) {
      if (index < surplus || at - since > weekMillis) this.subjects.delete(id)
    }
  }

  private load({ key, value }: RecordRow): boolean {
    if (key === runsKey) {
      const runs = Buffer.from(value).toString().split("\n").map((line): Run => {
        const [until = NaN, behind = NaN] = line.split(" ").map(Number)
        return [Math.min(until, this.clock.now()), behind]
      })
      this.earlierRuns = runs.filter((run) => run.every(Number.isFinite))
      return this.earlierRuns.length === runs.length
    }
    const [, rangeText, number, id = "", kindText] = /^(\w+) (\d{12}) ((\w+) .*)$/s.exec(key) ?? []
    const range = ranges.find((one) => one === rangeText)
    const kind = Record.keys(curveNames).find((one) => one === kindText)
    const cells = kind && readCells(value, 1 + curveNames[kind].length)
    if (range === undefined || cells === undefined) return false
    getOrInsert(this.subjects, id, makeSubject)[range].set(Number(number), { cells, isSaved: true })
    return true
  }
}

const addTo = (chunks: Map<number, Chunk>, range: CurveRange, at: number, values: ReadonlyArray<number>): void => {
  const { stepMillis, steps } = curveRanges[range]
  const step = Math.floor(at / stepMillis)
  const number = Math.floor(step / chunkSteps)
  const width = 1 + values.length
  const chunk = getOrInsert(chunks, number, () => ({ cells: new Float32Array(chunkSteps * width), isSaved: false }))
  const { cells } = chunk
  const row = step % chunkSteps * width
  const count = cells[row] = (cells[row] ?? 0) + 1
  // An idle broker runs this without the compiler, where iterators are expensive.
  for (let column = 1; column < width; column++) {
    const mean = cells[row + column] ?? NaN
    const value = values[column - 1] ?? NaN
    cells[row + column] = Number.isFinite(mean) ? mean + (value - mean) / count : value
  }
  chunk.isSaved = false
  if (count > 1) return
  for (const old of chunks.keys()) {
    if (chunks.size <= steps / chunkSteps + 1) break
    if (old !== number) chunks.delete(old)
  }
}

/** Little-endian floats of 32 bits. */
const writeCells = (cells: Float32Array): Uint8Array => {
  const view = new DataView(new ArrayBuffer(cells.byteLength))
  cells.forEach((cell, index) => view.setFloat32(4 * index, cell, true))
  return new Uint8Array(view.buffer)
}

/** A stored record may have more or fewer curves. */
const readCells = (value: Uint8Array, width: number): Float32Array | undefined => {
  const storedWidth = value.length / 4 / chunkSteps
  if (!Number.isInteger(storedWidth) || storedWidth < 2) return undefined
  const view = new DataView(value.buffer, value.byteOffset, value.length)
  const cells = Float32Array.from({ length: chunkSteps * width }, (_, index) => {
    const column = index % width
    return column < storedWidth ? view.getFloat32(4 * (Math.floor(index / width) * storedWidth + column), true) : NaN
  })
  return cells.every((cell, index) => index % width > 0 || (Number.isInteger(cell) && cell >= 0)) ? cells : undefined
}
