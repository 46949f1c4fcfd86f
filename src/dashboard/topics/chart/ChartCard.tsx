// The chart of the fields that the address names, with its ranges and its legend.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks"
import type { ListedStream } from "../../../manage/streams/api.ts"
import { texts } from "../../texts.ts"
import { Card } from "../../widgets/Card.tsx"
import { Alert } from "../../widgets/notices.tsx"
import { MissingNodes } from "../../widgets/Table.tsx"
import { Text } from "../../widgets/Text.tsx"
import { chart, type ChartedField, chooseRange, chosenRange, keyOf } from "../address.ts"
import { KeepHistory, streamOf } from "../KeepHistory.tsx"
import { axesOf, type Curve } from "./Curve.ts"
import { LiveCurve, StreamCurve } from "./CurveSource.tsx"
import { Legend } from "./Legend.tsx"
import { Plot } from "./Plot.tsx"
import { defaultRange, isRange, offeredRanges, rangeOfSpan, type Span, spanOf } from "./ranges.ts"
import { useUPlot } from "./useUPlot.ts"

const t = texts.chart

interface Props {
  readonly fields: ReadonlyArray<ChartedField>
  readonly streams: ReadonlyArray<ListedStream>
}

const coveredBy = (curves: ReadonlyArray<Curve>): Span => {
  const times = curves.flatMap(({ points, until }) => [points[0]?.time, points.at(-1)?.time, until])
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
  const unkept = new Set(fields.map(({ topic }) => topic).filter((topic) => streamOf(streams, topic) === undefined))

  // The chart appears above the field that was clicked.
  const top = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => top.current?.scrollIntoView({ block: "nearest" }), [])

  const sourceOf = (field: ChartedField) => {
    const key = keyOf(field)
    const stream = streamOf(streams, field.topic)?.name
    const report = (curve: Curve) =>
      setReported((before) => new Map([...before].filter(([one]) => keys.includes(one))).set(key, curve))
    return stream === undefined
      ? <LiveCurve key={key} {...field} report={report} />
      : <StreamCurve key={key} {...field} report={report} stream={stream} range={range} />
  }

  return (
    <div class="chart" ref={top}>
      <Card title={t.title} tools={<Tools offered={offeredRanges(used)} range={range} />}>
        {fields.map(sourceOf)}
        {[...new Set([library, ...curves].map(({ error }) => error))].map((error) => <Alert key={error} of={error} />)}
        <MissingNodes of={curves.find(({ missing = [] }) => missing.length > 0)?.missing} />
        {library.value === undefined ? <div class="plot" /> : (
          <Plot
            library={library.value}
            curves={curves}
            axes={axes}
            span={spanOf(range, coveredBy(curves))}
            onPoint={setPointed}
            onZoom={(span) => chooseRange(rangeOfSpan(span))}
          />
        )}
        <Legend
          of={fields.map((field, at) => ({ field, curve: reported.get(keyOf(field)), axis: axes[at] }))}
          pointed={pointed}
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

const Tools = ({ offered, range }: { readonly offered: ReadonlyArray<string>; readonly range: string }) => (
  <>
    <div class="switch" role="group" aria-label={t.range}>
      {offered.map((one) => (
        <button key={one} aria-pressed={one === range} onClick={() => chooseRange(one)}>{t.rangeName(one)}</button>
      ))}
    </div>
    <button class="plain" onClick={() => chart([])}>{t.close}</button>
  </>
)
