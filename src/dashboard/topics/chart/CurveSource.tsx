// Gets the curve of one field: from a stream if one keeps its topic, and else from the values that arrive. These
// components show nothing themselves. They report each new curve to the chart.
import { useEffect, useRef } from "preact/hooks"
import { evictOldest } from "../../../base/std/collections.ts"
import type { Chart } from "../../../manage/streams/api.ts"
import { chartedNumber, chartedState } from "../../../manage/topicTree/chartedNumber.ts"
import { ask, messageOf, withQuery } from "../../state/api.ts"
import { texts } from "../../texts.ts"
import type { ChartedField } from "../address.ts"
import { valueIn } from "../fields.ts"
import { useValues } from "../useValues.ts"
import { type Curve, type LiveValue, withHeldState } from "./Curve.ts"
import { fixedSpan, rangeQuery } from "./ranges.ts"

interface Props extends ChartedField {
  readonly report: (curve: Curve) => void
}

/** At ten values a second, these last for more than half an hour. */
const maxLivePoints = 20_000

/** A live chart moves on at this pace while its topic is silent. */
const tickMillis = 2_000

interface ChartedValue extends LiveValue {
  readonly number: number | undefined
  readonly state: string | undefined
}

const curveOf = (values: ReadonlyArray<ChartedValue>): Curve =>
  values.length > 0 && values.every(({ state }) => state !== undefined)
    ? { points: [], states: values.map(({ state = "", time }) => ({ time, seen: [state] })) }
    : {
      points: values.flatMap(({ number, time }) =>
        number === undefined ? [] : { time, min: number, mean: number, max: number }
      )
    }

export const LiveCurve = ({ field, report, topic }: Props) => {
  const { response: { error, value }, values } = useValues(topic, true)
  const kept = useRef(new Map<string, ChartedValue>()).current
  /** How far the broker's clock is ahead of the browser's. Only a value that has just arrived shows it. */
  const clock = useRef<{ ahead: number; latest?: number }>({ ahead: 0 }).current
  useEffect(() => {
    if (value === undefined && error === undefined) return undefined
    const latest = values[0]?.at ?? 0
    if (latest > (clock.latest ?? Infinity)) clock.ahead = latest - Date.now()
    clock.latest = latest
    for (const { at, content, id } of values.toReversed().filter(({ id }) => !kept.has(id))) {
      const found = valueIn(content, field)
      const [number, state] = [chartedNumber(found), chartedState(found)]
      if ((number ?? state) !== undefined) kept.set(id, { id, time: at, text: String(found), number, state })
    }
    evictOldest(kept, maxLivePoints)
    const live = [...kept.values()].sort((one, other) => one.time - other.time)
    const curve = { ...curveOf(live), live }
    const show = () =>
      report({
        ...curve,
        until: Date.now() + clock.ahead,
        missing: value?.missing ?? [],
        ...(error !== undefined && { error })
      })
    show()
    const timer = setInterval(() => document.hidden || show(), tickMillis)
    return () => clearInterval(timer)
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
    const { earlier_states, interval_millis: width, lost, missing, points, states, until } = await ask<Chart>(path)
    const centred = <One extends { readonly time: number }>(one: One): One => ({
      ...one,
      time: Math.min(until, one.time + width / 2)
    })
    const values = states === undefined ? { points: points.map(centred) } : { points: [], states: states.map(centred) }
    const damaged = [...new Set(lost.map(({ node }) => node))]
    const curve = withHeldState({ ...values, until, missing }, earlier_states)
    report({ ...curve, ...(damaged.length > 0 && { error: texts.chart.damaged(damaged) }) })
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
