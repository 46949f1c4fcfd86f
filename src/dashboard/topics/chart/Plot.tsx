// Draws curves with uPlot. The pointer and the arrow keys choose a time, and dragging chooses a range.
import { useLayoutEffect, useMemo, useRef } from "preact/hooks"
import type uPlot from "uplot"
import { valueText } from "../../format/numbers.ts"
import { texts } from "../../texts.ts"
import { endsOfLines, loneValues, plotStyle, type UPlot, usePlot } from "../../widgets/plots.ts"
import { type Axis, type Curve, runsOf } from "./Curve.ts"
import { drawLanes, heightOfLanes, type Lane, lanesOf, levelText } from "./lanes.ts"
import type { Span } from "./ranges.ts"

interface Props {
  readonly library: UPlot
  /** The plot takes new data whenever this is another list. */
  readonly curves: ReadonlyArray<Curve>
  readonly axes: ReadonlyArray<Axis>
  /** The titles of the lanes, by the positions of their curves. */
  readonly names?: ReadonlyArray<string>
  readonly span: Span
  /** Gets undefined when the pointer has left. */
  readonly onPoint: (time: number | undefined) => void
  readonly onZoom: (span: Span) => void
}

/** An arrow key moves the pointer by this part of the width. */
const keyStep = 1 / 50

const movePointer = (plot: uPlot, event: KeyboardEvent): void => {
  const direction = event.key === "ArrowLeft" ? -1 : event.key === "ArrowRight" ? 1 : 0
  if (direction === 0) return
  event.preventDefault()
  const width = plot.over.clientWidth
  const { left = -1 } = plot.cursor
  plot.setCursor({ left: left < 0 ? width : Math.min(width, Math.max(0, left + direction * width * keyStep)), top: 1 })
}

export const Plot = (props: Props) => {
  const { axes, curves, library, span } = props
  const lanes = useMemo(() => lanesOf(curves), [curves])
  const latest = useRef({ ...props, lanes })
  latest.current = { ...props, lanes }

  const { container, plot } = usePlot((element) => {
    element.style.setProperty("--lanes", `${heightOfLanes(lanes)}px`)
    const hooks: uPlot.Hooks.Arrays = {
      draw: [
        (own) =>
          drawLanes(own, latest.current.lanes, { names: latest.current.names ?? [], style: getComputedStyle(element) })
      ],
      setCursor: [(own) => {
        const { left = -1 } = own.cursor
        latest.current.onPoint(left < 0 ? undefined : own.posToVal(left, "x"))
      }],
      setSelect: [(own) => {
        const { left, width } = own.select
        own.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false)
        if (width > 0) latest.current.onZoom([own.posToVal(left, "x"), own.posToVal(left + width, "x")])
      }]
    }
    const options = plotOptions({ element, curves, axes, lanes, span: () => latest.current.span })
    return new library({ ...options, hooks }, plotData(library, curves), element)
  }, [axes.join(), JSON.stringify(lanes.map(({ at, levels }) => [at, levels]))])

  useLayoutEffect(() => plot.current?.setData(plotData(library, curves)), [curves, ...span])

  return (
    <div
      ref={container}
      class={lanes.length > 0 && lanes.length === curves.length ? "plot only-lanes" : "plot"}
      role="img"
      aria-label={texts.chart.description}
      tabIndex={0}
      onKeyDown={(event) => plot.current && movePointer(plot.current, event)}
      onBlur={() => plot.current?.setCursor({ left: -10, top: -10 })}
    />
  )
}

// --- the options of uPlot --------------------------------------------------------------------------------------------
// A line for the mean, a band from minimum to maximum, and axes in the page's colours. uPlot gets no text of clients.
// It draws only numbers and times, on a canvas. An outage is a null, at which it breaks the line.

const topPadding = 8
const timeAxisHeight = 30

/** uPlot finds no labels for larger numbers. A curve that has them leaves the chart. */
const largest = 1e30

/** The part of the height that the lanes take, below the curves. */
const shareOf = (plot: uPlot, lanesHeight: number): number =>
  Math.min(0.99, lanesHeight / (plot.height - topPadding - timeAxisHeight))

const withMargin =
  (lanesHeight: number): uPlot.Range.Function => (plot, lowest: number | null, highest: number | null) => {
    if (lowest === null || highest === null) return [0, 1]
    const [min = 0, max = 0] = [lowest, highest].map((value) => Math.max(-largest, Math.min(largest, value)))
    const margin = Math.max((max - min) / 12, Math.abs(max) * (min === max ? 0.02 : 1e-9)) || 1
    return [max + margin - (max - min + 2 * margin) / (1 - shareOf(plot, lanesHeight)), max + margin]
  }

/** With this mode of `join`, a null also covers the times of other curves beside it. */
const expandNulls = 2

/** Each curve has three series: mean, maximum and minimum. The first list has the times. */
const plotData = (library: UPlot, curves: ReadonlyArray<Curve>): uPlot.AlignedData =>
  library.join(
    curves.map(({ points, states = [] }) => {
      const broken = runsOf(points).flatMap(({ until, values }) => [...values, { time: until + 0.5 }]).slice(0, -1)
      // uPlot draws nothing without times.
      const all = [...broken, ...states.slice(0, 1)]
      return [
        all.map(({ time }) => time),
        ...(["mean", "max", "min"] as const).map((name) => all.map((point) => "mean" in point ? point[name] : null))
      ]
    }),
    curves.map(() => [expandNulls, expandNulls, expandNulls, expandNulls])
  )

interface PlotSettings {
  /** The colours and the font come from the style of this element. */
  readonly element: HTMLElement
  readonly curves: ReadonlyArray<Curve>
  readonly axes: ReadonlyArray<Axis>
  readonly lanes: ReadonlyArray<Lane>
  readonly span: () => Span
}

const plotOptions = ({ axes, curves, element, lanes, span }: PlotSettings): uPlot.Options => {
  const { axis, colour, timeAxis } = plotStyle(element)
  const lanesHeight = heightOfLanes(lanes)
  const levels = lanes.flatMap((lane) => lane.levels.map(levelText))

  const numberAxis = (scale: Axis): uPlot.Axis => {
    const [only, ...others] = axes.flatMap((side, at) => side === scale && curves[at]?.states === undefined ? [at] : [])
    const hasOwnColour = axes.includes("right") && others.length === 0
    const filter: uPlot.Axis.Filter = (plot, values) => {
      const { max = 0, min = 0 } = plot.scales[scale] ?? {}
      const lowest = only === undefined ? Infinity : min + (max - min) * shareOf(plot, lanesHeight)
      return values.map((value) => value < lowest ? null : value)
    }
    return {
      ...axis,
      ...(hasOwnColour && { stroke: colour(`curve-${only}`) }),
      scale,
      side: scale === "left" ? 3 : 1,
      grid: { ...axis.grid, show: scale === "left", filter },
      space: 30,
      filter,
      values: (_, values: ReadonlyArray<number | null>) =>
        values.map((value) => value === null ? "" : valueText(value)),
      size: (_, texts: ReadonlyArray<string> | null) =>
        14 + 7 * Math.max(1, ...[...texts ?? [], ...scale === "left" ? levels : []].map(({ length }) => length))
    }
  }

  const seriesOf = (_: Curve, at: number): Array<uPlot.Series> => {
    const stroke = colour(`curve-${at}`)
    const scale = axes[at] ?? "left"
    // One interval alone has no band, so its minimum and maximum get dots.
    const edge = { scale, stroke, width: 0, points: { show: false, size: 5, fill: stroke, filter: loneValues } }
    return [{ scale, stroke, width: 1.75, points: { size: 5, fill: stroke, filter: endsOfLines } }, edge, edge]
  }

  return {
    width: element.clientWidth,
    height: element.clientHeight,
    ms: 1,
    padding: [topPadding, axes.includes("right") ? 0 : 20, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      drag: { x: true, setScale: false, dist: 8 },
      hover: { prox: () => null },
      points: { size: (_, series) => series % 3 === 1 ? 8 : 0 }
    },
    scales: {
      x: { range: () => [...span()] },
      left: { range: withMargin(lanesHeight) },
      right: { range: withMargin(lanesHeight) }
    },
    axes: [
      { ...timeAxis, size: timeAxisHeight, space: 88 },
      numberAxis("left"),
      ...axes.includes("right") ? [numberAxis("right")] : []
    ],
    series: [{}, ...curves.flatMap(seriesOf)],
    bands: curves.map((_, at) => ({ series: [3 * at + 2, 3 * at + 3], fill: `${colour(`curve-${at}`)}30` }))
  }
}
