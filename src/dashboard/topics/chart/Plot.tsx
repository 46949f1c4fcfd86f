// Draws curves with uPlot. The pointer and the arrow keys choose a time, and dragging chooses a range.
import { useLayoutEffect, useRef } from "preact/hooks"
import type uPlot from "uplot"
import { useShared } from "../../state/Shared.ts"
import { isDark } from "../../state/theme.ts"
import { texts } from "../../texts.ts"
import { type Axis, type Curve, isSwitch } from "./Curve.ts"
import { plotData, plotOptions } from "./plotOptions.ts"
import type { Span } from "./ranges.ts"
import type { UPlot } from "./useUPlot.ts"

interface Props {
  readonly library: UPlot
  /** The plot takes new data whenever this is another list. */
  readonly curves: ReadonlyArray<Curve>
  readonly axes: ReadonlyArray<Axis>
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
  const container = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  const latest = useRef(props)
  latest.current = props

  useLayoutEffect(() => {
    const element = container.current
    if (element === null) return undefined
    const hooks: uPlot.Hooks.Arrays = {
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
    const options = plotOptions({ library, element, curves, axes, span: () => latest.current.span })
    const made = plot.current = new library({ ...options, hooks }, plotData(library, curves), element)
    const resizing = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: element.clientHeight })
    )
    resizing.observe(element)
    return () => {
      resizing.disconnect()
      made.destroy()
    }
  }, [useShared(isDark), axes.join(), curves.map(isSwitch).join()])

  useLayoutEffect(() => plot.current?.setData(plotData(library, curves)), [curves, ...span])

  return (
    <div
      ref={container}
      class="plot"
      role="img"
      aria-label={texts.chart.description}
      tabIndex={0}
      onKeyDown={(event) => plot.current && movePointer(plot.current, event)}
      onBlur={() => plot.current?.setCursor({ left: -10, top: -10 })}
    />
  )
}
