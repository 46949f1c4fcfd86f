// Draws the curves of one figure with uPlot. All figures of a page share the pointer, and a null is a gap.
import { useLayoutEffect } from "preact/hooks"
import type uPlot from "uplot"
import { valueText } from "../format/numbers.ts"
import { endsOfLines, plotStyle, type UPlot, usePlot } from "../widgets/plots.ts"

export type Values = ReadonlyArray<number | null>

interface Props {
  readonly library: UPlot
  /** The start of each step. */
  readonly times: ReadonlyArray<number>
  readonly lines: ReadonlyArray<Values>
  /** The CSS variables with the colours of the lines. */
  readonly colours: ReadonlyArray<string>
  readonly isBytes: boolean
  /** Gets the index of the step under the pointer. */
  readonly onPoint: (index: number | undefined) => void
}

const compact = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 3 })

/** The axis goes from 0 to a round number whose half is round too. uPlot's own steps are not round in KiB or MiB. */
const valueAxis = (plot: uPlot, isBytes: boolean) => {
  const known = plot.data.slice(1).flatMap((values) => [...values]).filter((value) => typeof value === "number")
  const highest = Math.max(0, ...known)
  // A label has room for three digits, so 900 KiB become 1 MiB.
  const power = isBytes ? [0, 1, 2, 3].find((one) => highest <= 800 * 1024 ** one) ?? 4 : 0
  const scaled = highest / 1024 ** power || 2
  const decade = 10 ** Math.floor(Math.log10(scaled))
  const top = decade * ([1, 2, 4, 6, 8].find((factor) => factor * decade >= scaled) ?? 10)
  const textOf = (value: number) =>
    isBytes ? `${valueText(value)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}` : compact.format(value)
  return { top: top * 1024 ** power, labels: known.length === 0 ? [] : ["0", textOf(top / 2), textOf(top)] }
}

const plotOptions = (element: HTMLElement, { colours, isBytes, onPoint }: Props): uPlot.Options => {
  const { axis, colour, timeAxis } = plotStyle(element)
  return {
    width: element.clientWidth,
    height: element.clientHeight,
    ms: 1,
    padding: [12, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: "figures" } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)] },
    scales: { y: { range: (plot) => [0, valueAxis(plot, isBytes).top] } },
    axes: [{ ...timeAxis, size: 30, gap: 4, space: 64 }, {
      ...axis,
      size: 62,
      gap: 5,
      splits: (_plot, _axis, _min, top) => [0, top / 2, top],
      values: (plot) => valueAxis(plot, isBytes).labels
    }],
    series: [
      {},
      ...colours.map(colour).map((stroke) => ({
        stroke,
        fill: `${stroke}1a`,
        width: 1.5,
        points: { size: 3, fill: stroke, filter: endsOfLines }
      }))
    ]
  }
}

/** A table with the same values is always near it, so screen readers skip the chart. */
export const FigurePlot = (props: Props) => {
  const { colours, isBytes, library, lines, times } = props
  const data: uPlot.AlignedData = [[...times], ...lines.map((values) => [...values])]
  const { container, plot } = usePlot(
    (element) => new library(plotOptions(element, props), data, element),
    [colours.join(), isBytes]
  )
  useLayoutEffect(() => plot.current?.setData(data), [data.join()])
  return <div ref={container} class="axes" aria-hidden />
}
