// The values of one field over time, and the axis on which a chart draws them.
import type { ChartPoint } from "../../../manage/streams/api.ts"
import type { Missing } from "../../../manage/combining.ts"

/** An interval of a stream, with its middle as time. A live value is its own minimum, mean and maximum. */
export type Point = Omit<ChartPoint, "count">

export interface Curve {
  readonly points: ReadonlyArray<Point>
  /** The end of the range that the broker has read. */
  readonly until?: number
  readonly missing?: ReadonlyArray<Missing>
  readonly error?: string
}

/** "switch" is for curves of 0 and 1 beside others. It has no labels, and takes only the lower part of the chart. */
export type Axis = "left" | "right" | "switch"

type Extent = readonly [min: number, max: number]

export const isSwitch = ({ points }: Curve): boolean =>
  points.length > 0 && points.every(({ max, min }) => (min === 0 || min === 1) && (max === 0 || max === 1))

const joined = (one: Extent, other: Extent): Extent => [Math.min(one[0], other[0]), Math.max(one[1], other[1])]

/** A curve that hardly moves needs little room. */
const heightOf = ([min, max]: Extent): number => Math.max(max - min, Math.abs(max) / 20) || 1

/** Says how many times flatter a curve gets if it shares an axis. */
const flattening = (one: Extent, other: Extent): number =>
  heightOf(joined(one, other)) / Math.min(heightOf(one), heightOf(other))

const maxFlattening = 5

/** A curve goes to the right axis if it and the left one would flatten each other, as temperature and air pressure do. */
export const axesOf = (curves: ReadonlyArray<Curve>): ReadonlyArray<Axis> => {
  const hasOthers = curves.some((curve) => curve.points.length > 0 && !isSwitch(curve))
  const taken = new Map<Axis, Extent>()
  return curves.map((curve) => {
    if (curve.points.length === 0) return "left"
    if (hasOthers && isSwitch(curve)) return "switch"
    const extent = curve.points.map(({ max, min }): Extent => [min, max]).reduce(joined)
    const cost = (axis: Axis, ifFree: number) =>
      taken.has(axis) ? flattening(taken.get(axis) ?? extent, extent) : ifFree
    const axis = cost("left", 0) <= Math.max(maxFlattening, cost("right", 0)) ? "left" : "right"
    taken.set(axis, joined(taken.get(axis) ?? extent, extent))
    return axis
  })
}

export const nearestPoint = ({ points }: Curve, time: number): Point | undefined =>
  points.reduce<Point | undefined>(
    (best, point) => best && Math.abs(best.time - time) <= Math.abs(point.time - time) ? best : point,
    undefined
  )
