// A small chart with two axes. Its parts have their places in percent, so it fits any width without measuring.
import type { CurveRange } from "../../manage/overview/curveNames.ts"
import { valueText } from "../format/numbers.ts"

export type Values = ReadonlyArray<number | null>

interface Props {
  readonly lines: ReadonlyArray<Values>
  readonly isBytes: boolean
  readonly range: CurveRange
  readonly since: number
  readonly until: number
  /** The index of the step under the pointer. */
  readonly pointed: number | undefined
  readonly onPoint: (index: number | undefined) => void
}

const compact = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 3 })
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "short" })
const weekday = new Intl.DateTimeFormat(undefined, { weekday: "short" })
const hours = new Intl.DateTimeFormat(undefined, { hour: "numeric" })

/** "12:30 AM" is too wide for a label, so a 12-hour clock reads "12:30" and "1 AM". */
const clockLabel = (at: number): string => {
  if (!hours.resolvedOptions().hour12) return clock.format(at)
  const date = new Date(at)
  return date.getMinutes() === 0 ? hours.format(at) : `${date.getHours() % 12 || 12}:${date.getMinutes()}`
}

/** The axis goes from 0 to a round number whose half is round too. */
const valueAxis = (highest: number, isBytes: boolean) => {
  // A label has room for three digits, so 900 KiB become 1 MiB.
  const power = isBytes ? [0, 1, 2, 3].find((one) => highest <= 800 * 1024 ** one) ?? 4 : 0
  const scaled = highest / 1024 ** power || 2
  const decade = 10 ** Math.floor(Math.log10(scaled))
  const top = decade * ([1, 2, 4, 6, 8].find((factor) => factor * decade >= scaled) ?? 10)
  const textOf = (value: number) =>
    isBytes ? `${valueText(value)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}` : compact.format(value)
  return { top: top * 1024 ** power, labels: [textOf(top), textOf(top / 2), "0"] }
}

/** Round times of the browser's time zone, whose days need not have 24 hours. */
const timeTicks = (range: CurveRange, since: number, until: number) => {
  const minutes = { hour: 15, day: 360, week: 1_440 }[range]
  const ticks = []
  for (let number = 0;; number++) {
    const at = new Date(since).setHours(0, number * minutes, 0, 0)
    if (!(at <= until)) return ticks
    if (at >= since) ticks.push({ at, isMinor: number % 2 === 1 })
  }
}

/** The stretches between the gaps. Each value is level for the width of its step, if it stands alone. */
const stretchesOf = (values: Values, top: number) => {
  const stretches = []
  let points: Array<string> = []
  for (const [index, value] of [...values, null].entries()) {
    if (value !== null) points.push(`${(100 - 100 * value / top).toFixed(1)}`)
    else if (points.length > 0) {
      const first = index - points.length
      const middle = points.map((y, at) => `${first + at + 0.5},${y}`).join(" ")
      const line = `M${first},${points[0]} ${middle} ${index},${points.at(-1)}`
      stretches.push({ line, area: `${line}V100H${first}Z` })
      points = []
    }
  }
  return stretches
}

/** A table with the same values is always near it, so screen readers skip the chart. */
export const LineChart = ({ isBytes, lines, onPoint, pointed, range, since, until }: Props) => {
  const steps = lines[0]?.length ?? 1
  const { labels, top } = valueAxis(Math.max(0, ...lines.flat().map(Number)), isBytes)
  const hasValues = lines.some((values) => values.some((value) => value !== null))
  const pointedAt = `${100 * ((pointed ?? 0) + 0.5) / steps}%`
  return (
    <div class="axes">
      <svg
        aria-hidden
        onPointerMove={({ clientX, currentTarget }) => {
          const { left, width } = currentTarget.getBoundingClientRect()
          onPoint(Math.max(0, Math.min(steps - 1, Math.floor((clientX - left) / width * steps))))
        }}
        onPointerLeave={() => onPoint(undefined)}
      >
        {labels.map((label, index) => (
          <g key={index}>
            <line x2="100%" y1={`${50 * index}%`} y2={`${50 * index}%`} />
            {hasValues && <text x="-6" y={`${50 * index}%`} dy="0.35em" text-anchor="end">{label}</text>}
          </g>
        ))}
        {timeTicks(range, since, until).map(({ at, isMinor }) => {
          const x = `${100 * (at - since) / (until - since)}%`
          return (
            <g key={at} class={isMinor ? "minor-tick" : undefined}>
              <line x1={x} x2={x} y2="100%" />
              <text x={x} y="100%" dy="1.4em" text-anchor="middle">
                {range === "week" ? weekday.format(at) : clockLabel(at)}
              </text>
            </g>
          )
        })}
        <svg viewBox={`0 0 ${steps} 100`} preserveAspectRatio="none">
          {lines.map((values, index) => {
            const stretches = stretchesOf(values, top)
            return (
              <g key={index} class={`line-${index}`}>
                <path class="area" d={stretches.map(({ area }) => area).join("")} />
                <path class="stroke" d={stretches.map(({ line }) => line).join("")} />
              </g>
            )
          })}
        </svg>
        {pointed !== undefined && <line class="pointer" x1={pointedAt} x2={pointedAt} y2="100%" />}
      </svg>
    </div>
  )
}
