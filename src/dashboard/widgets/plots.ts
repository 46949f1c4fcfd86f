// The parts that all charts share: uPlot, the life of a plot in its element, and axes in the page's colours.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks"
import type uPlot from "uplot"
import { messageOf } from "../state/api.ts"
import type { Fetched } from "../state/live.ts"
import { useShared } from "../state/Shared.ts"
import { isDark } from "../state/theme.ts"

export type UPlot = typeof uPlot

/** Loads uPlot when the first chart opens, so that the page appears without waiting for it. */
export const useUPlot = (): Fetched<UPlot> => {
  const [response, setResponse] = useState<Fetched<UPlot>>({})
  useEffect(() => {
    import(new URL("dashboard/uplot.js", location.href).href).then(
      (module: { readonly default: UPlot }) => setResponse({ value: module.default }),
      (error: unknown) => setResponse({ error: messageOf(error) })
    )
  }, [])
  return response
}

/** Keeps a plot as large as `container`. It calls `make` again when the theme or one of `inputs` changes. */
export const usePlot = (make: (element: HTMLElement) => uPlot, inputs: ReadonlyArray<unknown>) => {
  const container = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  useLayoutEffect(() => {
    const element = container.current
    if (element === null) return undefined
    const made = plot.current = make(element)
    const resizing = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: element.clientHeight })
    )
    resizing.observe(element)
    return () => {
      resizing.disconnect()
      made.destroy()
    }
  }, [useShared(isDark), ...inputs])
  return { container, plot }
}

const dates = (options: Intl.DateTimeFormatOptions) => new Intl.DateTimeFormat(undefined, options)
const [seconds, minutes] = [dates({ timeStyle: "medium" }), dates({ timeStyle: "short" })]
const [days, years] = [dates({ month: "short", day: "numeric" }), dates({ year: "numeric" })]

const timeLabel = (millis: number, step: number): string => {
  const isMidnight = new Date(millis).setHours(0, 0, 0, 0) === millis
  return (step > 300 * 86_400_000 ? years : isMidnight ? days : step < 60_000 ? seconds : minutes).format(millis)
}

/** The colours and the font come from the style of `element`. */
export const plotStyle = (element: HTMLElement) => {
  const style = getComputedStyle(element)
  const colour = (name: string) => style.getPropertyValue(`--${name}`)
  const grid = { stroke: colour("line"), width: 1 }
  const axis = { stroke: colour("quiet"), font: `12px ${style.fontFamily}`, ticks: { show: false }, gap: 8, grid }
  const values: uPlot.Axis.Values = (_plot, times, _axis, _space, step) => times.map((time) => timeLabel(time, step))
  return { colour, axis, timeAxis: { ...axis, values } }
}

/** Returns the indexes of the values that have at most this many neighbours on their line. */
const withNeighbours = (plot: uPlot, series: number, most: number): Array<number> => {
  const own = Array.from(plot.data[series] ?? [], (value, index) => ({ value, index })).filter(({ value }) =>
    value !== undefined
  )
  const has = (at: number) => Number(typeof own[at]?.value === "number")
  return own.filter((_, at) => has(at) && has(at - 1) + has(at + 1) <= most).map(({ index }) => index)
}

/** The values at both ends of each line get a dot, so that a lone value is visible. */
export const endsOfLines: uPlot.Series.Points.Filter = (plot, series, showsAll) =>
  showsAll ? null : withNeighbours(plot, series, 1)

export const loneValues: uPlot.Series.Points.Filter = (plot, series) => withNeighbours(plot, series, 0)
