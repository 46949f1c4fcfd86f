// Gets the curve of one field: from a stream if one keeps its topic, and else from the values that arrive. These
// components show nothing themselves. They report each new curve to the chart.
import { useEffect, useRef } from "preact/hooks"
import type { Chart } from "../../../manage/streams/api.ts"
import { evictOldest } from "../../../std/BoundedMap.ts"
import { ask, messageOf, withQuery } from "../../state/api.ts"
import { texts } from "../../texts.ts"
import type { ChartedField } from "../address.ts"
import { numberIn } from "../fields.ts"
import { useValues } from "../useValues.ts"
import type { Curve, Point } from "./Curve.ts"
import { fixedSpan, rangeQuery } from "./ranges.ts"

interface Props extends ChartedField {
  readonly report: (curve: Curve) => void
}

/** At ten values a second, these last for more than half an hour. */
const maxLivePoints = 20_000

export const LiveCurve = ({ field, report, topic }: Props) => {
  const { response: { error, value }, values } = useValues(topic, true)
  const points = useRef(new Map<string, Point>()).current
  useEffect(() => {
    if (value === undefined && error === undefined) return
    for (const { at, content, id } of values.toReversed()) {
      const number = points.has(id) ? undefined : numberIn(content, field)
      if (number !== undefined) points.set(id, { time: at, min: number, mean: number, max: number })
    }
    evictOldest(points, maxLivePoints)
    const sorted = [...points.values()].sort((one, other) => one.time - other.time)
    report({ points: sorted, missing: value?.missing ?? [], ...(error !== undefined && { error }) })
  }, [values, error])
  return null
}

const intervals = 300
const shortestPauseMillis = 2_000
const longestPauseMillis = 60_000
/** The pause after a request is at least this many times its duration. */
const pauseFactor = 20

/** A principal may read only a few ranges at a time, so the requests of all curves wait for each other. */
let queue: Promise<unknown> = Promise.resolve()

/** Reads the curve, and returns the pause until it should be read again. */
const readCurve = async (path: string, report: Props["report"]): Promise<number> => {
  const begun = performance.now()
  try {
    const { interval_millis: width, lost, missing, points, until } = await ask<Chart>(path)
    const centred = points.map((point) => ({ ...point, time: Math.min(until, point.time + width / 2) }))
    const damaged = [...new Set(lost.map(({ node }) => node))]
    report({ points: centred, until, missing, ...(damaged.length > 0 && { error: texts.chart.damaged(damaged) }) })
    return Math.max(Math.min(width, longestPauseMillis), (performance.now() - begun) * pauseFactor)
  } catch (error) {
    report({ points: [], error: messageOf(error) })
    return 0
  }
}

export const StreamCurve = ({ field, range, report, stream, topic }: Props & Record<"range" | "stream", string>) => {
  // The stream may no longer have the birth of a Sparkplug metric.
  const { alias, datatype } = useValues(topic, false).birth?.names.withName(field) ?? {}
  const query = { topic, field: field || undefined, alias, datatype, ...rangeQuery(range), intervals }
  const path = withQuery(`streams/${encodeURIComponent(stream)}/chart`, query)
  useEffect(() => {
    let isWanted = true
    let timer: number | undefined
    const read = async () => {
      if (!isWanted) return
      const pause = document.hidden ? 0 : await readCurve(path, (curve) => isWanted && report(curve))
      const isFinal = pause > 0 && fixedSpan(range) !== undefined
      if (isWanted && !isFinal) timer = window.setTimeout(enqueue, Math.max(shortestPauseMillis, pause))
    }
    const enqueue = () => queue = queue.then(read)
    enqueue()
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [path])
  return null
}
