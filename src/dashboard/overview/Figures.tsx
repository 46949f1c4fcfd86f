// Shows the curves of the broker, or of a bridge, a message rule or a stream. A table has the same data.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import type { CurrentLoad, CurvesResponse } from "../../manage/overview/api.ts"
import type { CurveName, CurveRange, SubjectKind } from "../../manage/overview/curveNames.ts"
import { bytesText, numberText, spanText, timeText } from "../format/numbers.ts"
import { withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { Shared, useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { curl } from "../widgets/Copy.tsx"
import { Switch } from "../widgets/Form.tsx"
import { Alert } from "../widgets/notices.tsx"
import { useUPlot } from "../widgets/plots.ts"
import { Table } from "../widgets/Table.tsx"
import { Paragraph, Time } from "../widgets/Text.tsx"
import { FigurePlot, type Values } from "./FigurePlot.tsx"
import { overviewTexts as t } from "./texts.ts"

interface Chart {
  readonly title: string
  readonly lines: ReadonlyArray<{ readonly name: CurveName; readonly label?: string }>
}

const chartOf = (title: string, name: CurveName): Chart => ({ title, lines: [{ name }] })

const messages = (first: string, second: string): Chart => ({
  title: t.charts.messages,
  lines: [{ name: "in_per_second", label: first }, { name: "out_per_second", label: second }]
})

const dropped = chartOf(t.charts.dropped, "dropped_per_second")
const queued = chartOf(t.charts.queued, "queued_messages")

const chartsOfKind: Readonly<Record<SubjectKind, ReadonlyArray<Chart>>> = {
  broker: [
    chartOf(t.charts.clients, "clients"),
    messages(t.lines.in, t.lines.out),
    dropped,
    chartOf(t.charts.queuedBytes, "queued_bytes"),
    chartOf(t.charts.subscriptions, "subscriptions"),
    chartOf(t.charts.retained, "retained_messages"),
    chartOf(t.charts.memory, "memory_bytes"),
    chartOf(t.charts.disk, "store_bytes")
  ],
  bridge: [messages(t.lines.in, t.lines.out), queued, dropped],
  message_rule: [messages(t.lines.matched, t.lines.written), queued, dropped],
  stream: [chartOf(t.charts.messages, "in_per_second"), chartOf(t.charts.size, "store_bytes"), dropped]
}

/** All parts of the page show the same range. */
const chosenRange = new Shared<CurveRange>("hour")
const ranges = (["hour", "day", "week"] as const).map((range) => [range, t.ranges[range]] as const)

const small = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 2 })
const isBytes = (name: CurveName): boolean => name.endsWith("_bytes")

const textOf = (name: CurveName, value: number | null | undefined): string =>
  typeof value !== "number"
    ? "–"
    : isBytes(name)
    ? bytesText(value)
    : value < 1
    ? small.format(value)
    : numberText(value)

export const Figures = () => (
  <Charts kind="broker" present={useLive<CurrentLoad>("load").value}>
    <h2>{t.title}</h2>
  </Charts>
)

/** The curves of one row of a list. `of` is undefined until the list is there. */
export const PartFigures = (
  { kind, of = [] }: { readonly kind: SubjectKind; readonly of: ReadonlyArray<{ readonly name: string }> | undefined }
) => {
  const [chosen, choose] = useState("")
  const names = [...new Set(of.map(({ name }) => name))]
  const name = names.includes(chosen) ? chosen : names[0]
  return name === undefined ? null : (
    <Charts kind={kind} name={name}>
      <label class="row">
        {t.curvesOf}
        <select value={name} onChange={({ currentTarget }) => choose(currentTarget.value)}>
          {names.map((one) => <option key={one} value={one}>{one}</option>)}
        </select>
      </label>
    </Charts>
  )
}

interface ChartsProps {
  readonly kind: SubjectKind
  readonly name?: string
  /** Figures that are newer than the last step. */
  readonly present?: Partial<Record<CurveName, number>> | undefined
  /** The heading. */
  readonly children: ComponentChildren
}

const Charts = ({ children, kind, name, present }: ChartsProps) => {
  const library = useUPlot()
  const range = useShared(chosenRange)
  const pathOf = (range: CurveRange) => withQuery("load/curves", { kind, name, range })
  const { error, value: response } = useLive<CurvesResponse>(pathOf(range))
  // The last step of a day or a week is a mean of many minutes.
  const latest = useLive<CurvesResponse>(pathOf("hour")).value?.curves
  const [pointed, setPointed] = useState<number>()
  const [hasTable, setTable] = useState(false)
  const { curves = {}, left_out = 0, missing = [], step_seconds = 10, until = 0 } = response ?? {}
  const valuesOf = (curve: CurveName): Values => curves[curve] ?? []
  const steps = valuesOf("in_per_second").length
  const timeAt = (index: number) => until - (steps - index) * step_seconds * 1000
  const shownOf = (curve: CurveName) =>
    pointed === undefined ? present?.[curve] ?? latest?.[curve]?.at(-1) : valuesOf(curve)[pointed]
  const hasDrops = (chart: Chart) => chart === dropped && valuesOf("dropped_per_second").some(Boolean)
  const asideOf = ({ lines }: Chart): string => {
    if (pointed !== undefined) return timeText(timeAt(pointed))
    const [{ name: curve } = { name: "clients" } as const] = lines
    const room = curve === "store_bytes" ? shownOf("store_room_bytes") : undefined
    if (typeof room === "number") return t.room(bytesText(room))
    const known = lines.flatMap((line) => valuesOf(line.name)).filter((value) => value !== null)
    return known.length === 0 ? t.noValues : t.peak(textOf(curve, Math.max(...known)))
  }
  return (
    <section class="charts" aria-label={t.title}>
      <header class="row">
        {children}
        <Switch options={ranges} chosen={range} choose={(next) => chosenRange.set(next)} />
      </header>
      {error !== undefined && <Alert of={error} />}
      {library.error !== undefined && <Alert of={library.error} />}
      {missing.length > 0 && <Paragraph class="note warn" of={texts.page.missing(missing.map(({ node }) => node))} />}
      {kind !== "broker" && left_out > 0 && <p class="note warn">{t.leftOut(left_out)}</p>}
      <div class={kind === "broker" ? "figures" : "figures three"}>
        {chartsOfKind[kind].map((chart) => (
          <div
            key={chart.title}
            class={`card figure ${chart === dropped && shownOf("dropped_per_second") ? "bad" : ""}`}
          >
            <p>
              <span>{chart.title}</span>
              <span class="aside">{response && asideOf(chart)}</span>
            </p>
            <p>
              {chart.lines.map(({ label, name }, index) => (
                <span key={name} class={label && `line-${index}`}>
                  <strong>{textOf(name, shownOf(name))}</strong> {label}
                </span>
              ))}
            </p>
            {response === undefined || library.value === undefined ? <div class="axes" /> : (
              <FigurePlot
                library={library.value}
                times={Array.from({ length: steps }, (_, index) => timeAt(index))}
                lines={chart.lines.map((line) => valuesOf(line.name))}
                colours={chart.lines.map((_, index) => index > 0 ? "good" : hasDrops(chart) ? "bad" : "accent")}
                isBytes={chart.lines.some((line) => isBytes(line.name))}
                onPoint={setPointed}
              />
            )}
          </div>
        ))}
      </div>
      <p class="caption quiet">
        {t.averages(spanText(step_seconds))}
        <button class="plain" aria-expanded={hasTable} onClick={() => setTable(!hasTable)}>{t.asTable}</button>
      </p>
      {hasTable && (
        <Card title={t.history} command={curl(pathOf(range))}>
          <div class="scroll" tabIndex={0}>
            <Table
              rows={valuesOf("in_per_second").flatMap((value, index) => value === null ? [] : index).reverse()}
              keyOf={String}
              empty={t.noHistory}
              columns={[
                { title: texts.columns.time, cell: (index) => <Time at={timeAt(index)} /> },
                ...chartsOfKind[kind].flatMap(({ lines, title }) =>
                  lines.map(({ label, name }) => ({
                    title: label === undefined ? title : `${title}, ${label}`,
                    kind: "number" as const,
                    cell: (index: number) => <>{textOf(name, valuesOf(name)[index])}</>
                  }))
                )
              ]}
            />
          </div>
        </Card>
      )}
    </section>
  )
}
