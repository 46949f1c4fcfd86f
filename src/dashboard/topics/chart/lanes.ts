// Draws states as steps, each curve in a lane of its own with its labels, at the bottom of a plot.
import type uPlot from "uplot"
import { chartedNumber } from "../../../manage/topicTree/chartedNumber.ts"
import { shortened, withMarks } from "../../format/names.ts"
import { type Curve, stateRunsOf } from "./Curve.ts"
import { chartTexts } from "./texts.ts"

export interface Lane {
  /** The position of its curve in the chart. */
  readonly at: number
  readonly curve: Curve
  /** The labels from the bottom up. */
  readonly levels: ReadonlyArray<string>
}

const maxLevels = 8
/** The heights are in CSS pixels. */
const levelHeight = 16
const titleHeight = 26

/** OFF lies below ON. If there are too many states, the latest ones get levels, and the others share the top one. */
const levelsOf = ({ states = [] }: Curve): ReadonlyArray<string> => {
  const latest = [...new Set(states.flatMap(({ seen }) => seen).reverse())]
  const levels = latest.slice(0, maxLevels)
    .sort((one, other) => (chartedNumber(one) ?? 2) - (chartedNumber(other) ?? 2) || one.localeCompare(other))
  return latest.length > maxLevels ? [...levels, chartTexts.otherStates] : levels
}

export const lanesOf = (curves: ReadonlyArray<Curve>): ReadonlyArray<Lane> =>
  curves.flatMap((curve, at) => curve.states === undefined ? [] : { at, curve, levels: levelsOf(curve) })

export const heightOfLanes = (lanes: ReadonlyArray<Lane>): number =>
  lanes.reduce((sum, { levels }) => sum + titleHeight + levels.length * levelHeight, 0)

export const levelText = (label: string): string => shortened(withMarks(label), 14)

/** The colours and the font come from `style`. */
export const drawLanes = (
  plot: uPlot,
  lanes: ReadonlyArray<Lane>,
  { names, style }: { readonly names: ReadonlyArray<string>; readonly style: CSSStyleDeclaration }
): void => {
  const { ctx } = plot
  const ratio = ctx.canvas.width / plot.width
  const [left, width, bottom] = [
    plot.bbox.left / ratio,
    plot.bbox.width / ratio,
    (plot.bbox.top + plot.bbox.height) / ratio
  ]
  // A state may have begun long before the range.
  const xOf = (time: number) => left + Math.max(-10, plot.valToPos(time, "x"))
  let top = bottom - heightOfLanes(lanes)
  for (const lane of lanes) {
    const { at, curve, levels } = lane
    const base = top + heightOfLanes([lane]) - levelHeight / 2
    const yOf = (label: string) => base - (levels.includes(label) ? levels.indexOf(label) : maxLevels) * levelHeight
    const colour = style.getPropertyValue(`--curve-${at}`)
    ctx.save()
    ctx.scale(ratio, ratio)
    ctx.font = `12px ${style.fontFamily}`
    ctx.textBaseline = "middle"
    ctx.textAlign = "right"
    for (const label of levels) {
      ctx.fillStyle = style.getPropertyValue("--line")
      ctx.fillRect(left, yOf(label) - 0.5, width, 1)
      ctx.fillStyle = style.getPropertyValue("--quiet")
      ctx.fillText(levelText(label), left - 8, yOf(label), left - 8)
    }
    ctx.beginPath()
    ctx.rect(left - 3, top, width + 6, bottom - top)
    ctx.clip()
    ctx.textAlign = "left"
    ctx.fillStyle = ctx.strokeStyle = colour
    ctx.fillText(shortened(withMarks(names[at] ?? ""), 40), left + 4, top + titleHeight - 8)
    ctx.lineWidth = 1.75
    ctx.setLineDash([])
    for (const { until, values } of stateRunsOf(curve)) {
      ctx.beginPath()
      for (const [index, { seen, time }] of values.entries()) {
        // A state that came and went within an interval is a spike.
        for (const label of seen) ctx.lineTo(xOf(time), yOf(label))
        const y = yOf(seen.at(-1) ?? "")
        ctx.lineTo(xOf(values[index + 1]?.time ?? until), y)
        if (index === 0 || index === values.length - 1) ctx.fillRect(xOf(time) - 2.5, y - 2.5, 5, 5)
      }
      ctx.stroke()
    }
    ctx.restore()
    top += heightOfLanes([lane])
  }
}
