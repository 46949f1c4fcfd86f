// The values of one field over time, its outages, and the axis on which a chart draws it.
import type { Missing } from "../../../manage/combining.ts"
import type { ChartPoint, ChartState } from "../../../manage/streams/api.ts"

/** An interval of a stream, with its middle as time. A live value is its own minimum, mean and maximum. */
export type Point = Omit<ChartPoint, "count">

/** A value as it has arrived. The fields of one message have the same id. */
export interface LiveValue {
  readonly id: string
  readonly time: number
  readonly text: string
}

export interface Curve {
  readonly points: ReadonlyArray<Point>
  /** A curve with states has no points. The chart draws it in a lane of its own. */
  readonly states?: ReadonlyArray<ChartState>
  /** The present by the broker's clock, or the end of the range that the broker has read. */
  readonly until?: number
  /** The values of a topic that no stream keeps, for the export. */
  readonly live?: ReadonlyArray<LiveValue>
  readonly missing?: ReadonlyArray<Missing>
  readonly error?: string
}

export type Axis = "left" | "right"

type Extent = readonly [min: number, max: number]

const joined = (one: Extent, other: Extent): Extent => [Math.min(one[0], other[0]), Math.max(one[1], other[1])]

/** A curve that hardly moves needs little room. */
const heightOf = ([min, max]: Extent): number => Math.max(max - min, Math.abs(max) / 20) || 1

/** Says how many times flatter a curve gets if it shares an axis. */
const flattening = (one: Extent, other: Extent): number =>
  heightOf(joined(one, other)) / Math.min(heightOf(one), heightOf(other))

const maxFlattening = 5

/** A curve goes to the right axis if it and the left one would flatten each other, as temperature and air pressure do. */
export const axesOf = (curves: ReadonlyArray<Curve>): ReadonlyArray<Axis> => {
  const taken = new Map<Axis, Extent>()
  return curves.map((curve) => {
    if (curve.points.length === 0) return "left"
    const extent = curve.points.map(({ max, min }): Extent => [min, max]).reduce(joined)
    const cost = (axis: Axis, ifFree: number) =>
      taken.has(axis) ? flattening(taken.get(axis) ?? extent, extent) : ifFree
    const axis = cost("left", 0) <= Math.max(maxFlattening, cost("right", 0)) ? "left" : "right"
    taken.set(axis, joined(taken.get(axis) ?? extent, extent))
    return axis
  })
}

interface Timed {
  readonly time: number
}

/** A shorter silence is never an outage. */
const shortestOutageMillis = 2_000
/** The usual distance comes from this many values on each side, because a device may change its pace. */
const neighbours = 10

/** A silence after `values[at]` is an outage if it is three times the upper quartile of the distances around it. */
const isOutage = (values: ReadonlyArray<Timed>, at: number, until: number): boolean => {
  const silence = until - (values[at]?.time ?? until)
  if (silence < shortestOutageMillis) return false
  const distances: Array<number> = []
  for (let index = Math.max(0, at - neighbours); index <= at + neighbours; index++) {
    const [one, next] = [values[index], values[index + 1]]
    if (one && next && index !== at) distances.push(next.time - one.time)
  }
  const usual = distances.sort((one, other) => one - other)[Math.floor((distances.length - 1) * 0.75)]
  return usual !== undefined && silence > 3 * usual
}

/** Values without an outage between them. The last one holds until `until`. */
export interface Run<Value> {
  readonly values: ReadonlyArray<Value>
  readonly until: number
}

/** The last value holds until `end`, unless that silence is an outage too. */
export const runsOf = <Value extends Timed>(
  values: ReadonlyArray<Value>,
  end = Infinity
): ReadonlyArray<Run<Value>> => {
  const runs: Array<Run<Value>> = []
  let start = 0
  for (const [at, { time }] of values.entries()) {
    const next = values[at + 1]
    const breaks = isOutage(values, at, next?.time ?? end)
    if (next !== undefined && !breaks) continue
    runs.push({ values: values.slice(start, at + 1), until: breaks || end === Infinity ? time : end })
    start = at + 1
  }
  return runs
}

/** A device that sends only changes is silent while its state holds. Only one that repeats its state has outages. */
export const stateRunsOf = ({ states = [], until }: Curve): ReadonlyArray<Run<ChartState>> => {
  const repeats = states.filter(({ seen }, at) => seen.length === 1 && seen[0] === states[at - 1]?.seen.at(-1))
  const end = Math.max(until ?? 0, states.at(-1)?.time ?? 0)
  return repeats.length >= 0.75 * states.length ? runsOf(states, end) : [{ values: states, until: end }]
}

/** Puts the last state from before the range in front, unless an outage has followed it. */
export const withHeldState = (curve: Curve, earlier: ReadonlyArray<ChartState> = []): Curve => {
  const { states = [], until: end = 0 } = curve
  const until = states[0]?.time ?? end
  const run = stateRunsOf({ points: [], states: earlier, until }).at(-1)
  return run === undefined || run.until < until ? curve : { ...curve, states: [...earlier.slice(-1), ...states] }
}

/** Returns the value that the chart shows at this time: the nearest number, or the state that holds. */
export const valueAtTime = (curve: Curve, time: number, leeway: number): Point | ChartState | undefined => {
  const covers = ({ until, values }: Run<Timed>) =>
    (values[0]?.time ?? Infinity) - leeway <= time && time <= until + leeway
  if (curve.states !== undefined) {
    const states = stateRunsOf(curve).findLast(covers)?.values
    return states?.findLast((one) => one.time <= time) ?? states?.[0]
  }
  return runsOf(curve.points).filter(covers).flatMap(({ values }) => values)
    .reduce<Point | undefined>(
      (best, point) => best && Math.abs(best.time - time) <= Math.abs(point.time - time) ? best : point,
      undefined
    )
}
