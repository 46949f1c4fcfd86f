// The chart of the fields that the address names, with its ranges and its legend.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks"
import type { ChartState, ListedStream } from "../../../manage/streams/api.ts"
import { valueText } from "../../format/numbers.ts"
import { chartActions } from "../../slots.ts"
import { texts } from "../../texts.ts"
import { Card } from "../../widgets/Card.tsx"
import { Alert } from "../../widgets/notices.tsx"
import { MissingNodes } from "../../widgets/Table.tsx"
import { Name, Text, Time } from "../../widgets/Text.tsx"
import { useUPlot } from "../../widgets/plots.ts"
import {
  chart,
  type ChartedField,
  chartedFields,
  chooseRange,
  chosenRange,
  keyOf,
  openTopic,
  removeFromChart
} from "../address.ts"
import { nameOf, pathOf } from "../fields.ts"
import { KeepHistory, streamOf } from "../KeepHistory.tsx"
import { askToExport } from "./askToExport.tsx"
import { axesOf, type Axis, type Curve, type Point, valueAtTime } from "./Curve.ts"
import { LiveCurve, StreamCurve } from "./CurveSource.tsx"
import { Plot } from "./Plot.tsx"
import { defaultRange, isRange, offeredRanges, rangeOfSpan, type Span, spanOf } from "./ranges.ts"
import { chartTexts } from "./texts.ts"

const t = { ...texts.chart, ...chartTexts }

interface Props {
  readonly fields: ReadonlyArray<ChartedField>
  readonly streams: ReadonlyArray<ListedStream>
}

const coveredBy = (curves: ReadonlyArray<Curve>): Span => {
  const times = curves.flatMap(({ points, states = points, until }) => [states[0]?.time, states.at(-1)?.time, until])
    .filter((time) => time !== undefined)
  return times.length === 0 ? [Date.now(), Date.now()] : [Math.min(...times), Math.max(...times)]
}

export const ChartCard = ({ fields, streams }: Props) => {
  const library = useUPlot()
  const [reported, setReported] = useState<ReadonlyMap<string, Curve>>(new Map())
  const [pointed, setPointed] = useState<number>()
  const keys = fields.map(keyOf)
  const curves = useMemo(() => keys.map((key) => reported.get(key) ?? { points: [] }), [reported, keys.join("\0")])
  const axes = useMemo(() => axesOf(curves), [curves])
  const used = fields.flatMap(({ topic }) => streamOf(streams, topic) ?? [])
  const chosen = chosenRange() ?? ""
  const range = isRange(chosen) ? chosen : defaultRange(used)
  const span = spanOf(range, coveredBy(curves))
  const unkept = new Set(fields.map(({ topic }) => topic).filter((topic) => streamOf(streams, topic) === undefined))

  // The chart appears above the field that was clicked.
  const top = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => top.current?.scrollIntoView({ block: "nearest" }), [])

  const sourceOf = (field: ChartedField) => {
    const key = keyOf(field)
    const stream = streamOf(streams, field.topic)?.name
    const report = (curve: Curve) =>
      setReported((before) =>
        new Map([...before].filter(([one]) => chartedFields().some((charted) => keyOf(charted) === one))).set(
          key,
          curve
        )
      )
    return stream === undefined
      ? <LiveCurve key={key} {...field} report={report} />
      : <StreamCurve key={key} {...field} report={report} stream={stream} range={range} />
  }

  const exported = fields.map((field, at) => ({
    ...field,
    stream: streamOf(streams, field.topic)?.name,
    curve: curves[at]
  }))
  const tools = (
    <Tools
      offered={offeredRanges(used)}
      range={range}
      onExport={() => askToExport(exported, range, span)}
    />
  )

  return (
    <div class="chart" ref={top}>
      <Card title={t.title} tools={tools}>
        {fields.map(sourceOf)}
        {[...new Set([library, ...curves].map(({ error }) => error))].map((error) => <Alert key={error} of={error} />)}
        <MissingNodes of={curves.find(({ missing = [] }) => missing.length > 0)?.missing} />
        {library.value === undefined ? <div class="plot" /> : (
          <Plot
            library={library.value}
            curves={curves}
            axes={axes}
            names={fields.map((field) => nameOf(field) || field.topic)}
            span={span}
            onPoint={setPointed}
            onZoom={(zoomed) => chooseRange(rangeOfSpan(zoomed))}
          />
        )}
        <Legend
          of={fields.map((field, at) => ({ field, curve: reported.get(keyOf(field)), axis: axes[at] }))}
          pointed={pointed}
          leeway={(span[1] - span[0]) / 100}
        />
        {[...unkept].map((topic) => (
          <footer key={topic}>
            <Text of={t.liveOnly(topic)} />
            <KeepHistory topic={topic} />
          </footer>
        ))}
      </Card>
    </div>
  )
}

interface ToolsProps {
  readonly offered: ReadonlyArray<string>
  readonly range: string
  readonly onExport: () => void
}

const Tools = ({ offered, onExport, range }: ToolsProps) => (
  <>
    <div class="switch" role="group" aria-label={t.range}>
      {offered.map((one) => (
        <button key={one} aria-pressed={one === range} onClick={() => chooseRange(one)}>{t.rangeName(one)}</button>
      ))}
    </div>
    <button class="plain" onClick={onExport}>{t.export.open}</button>
    <button class="plain" onClick={() => chart([])}>{t.close}</button>
  </>
)

/** A mean has four digits, or more if minimum and maximum differ only in later ones. */
const meanText = ({ max, mean, min }: Point): string => {
  if (min === max) return valueText(min)
  const step = 10 ** Math.floor(Math.log10(Math.min((max - min) / 10, Math.abs(mean) / 1_000 || Infinity)))
  return valueText(Math.round(mean / step) * step)
}

interface LegendEntry {
  readonly field: ChartedField
  /** Undefined until the broker has responded. */
  readonly curve: Curve | undefined
  readonly axis: Axis | undefined
}

interface LegendProps {
  readonly of: ReadonlyArray<LegendEntry>
  readonly pointed: number | undefined
  /** The pointer may miss a value by this many ms. */
  readonly leeway: number
}

/**
 * Names the curves of the chart, and shows the value of each under the pointer. Without a pointer it shows the last
 * one.
 */
const Legend = ({ leeway, of, pointed }: LegendProps) => (
  <ul class="legend">
    {of.map(({ axis, curve, field }) => (
      <li key={keyOf(field)}>
        <div>
          <b>
            <Name of={nameOf(field) || texts.columns.value} />
          </b>{" "}
          {axis === "right" && <span class="count">{t.rightAxis}</span>}
        </div>
        <button class="plain" aria-label={t.remove} title={t.remove} onClick={() => removeFromChart(field)}>×</button>
        <button class="link" onClick={() => openTopic(field.topic)}>
          <Text of={field.topic} most={60} />
        </button>
        {curve === undefined
          ? <p class="quiet" aria-busy>{texts.page.loading}</p>
          : pointed === undefined
          ? <Reading of={(curve.states ?? curve.points).at(-1)} none={t.noValues} />
          : <Reading of={valueAtTime(curve, pointed, leeway)} none={t.noValueThen} />}
        {chartActions.fills.map((View, index) => (
          <View
            key={index}
            topic={field.topic}
            path={pathOf(field)}
            last={curve?.states?.at(-1)?.seen.at(-1) ?? curve?.points.at(-1)?.max}
          />
        ))}
      </li>
    ))}
  </ul>
)

/** The other values of an interval. */
const othersText = (of: Point | ChartState): string | false =>
  "seen" in of
    ? of.seen.length > 1 && t.alsoSeen(of.seen.slice(0, -1))
    : of.min < of.max && t.between(valueText(of.min), valueText(of.max))

const Reading = ({ none, of }: { readonly of: Point | ChartState | undefined; readonly none: string }) => {
  if (of === undefined) return <p class="quiet">{none}</p>
  const others = othersText(of)
  return (
    <p>
      {"mean" in of && others && <span class="quiet">{t.mean}{" "}</span>}
      <strong>{"seen" in of ? <Name of={of.seen.at(-1) ?? ""} /> : meanText(of)}</strong>{" "}
      <span class="quiet">
        {others && <Text of={`${others} · `} />}
        <Time at={of.time} />
      </span>
    </p>
  )
}
