// Shows the four numbers with their curves of the last hour. A table has the same data.
import { useState } from "preact/hooks"
import type { CurrentLoad, LoadHistory } from "../../manage/overview/api.ts"
import { numberText, spanText, timeText } from "../format/numbers.ts"
import { useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { curl } from "../widgets/Copy.tsx"
import { Table } from "../widgets/Table.tsx"
import { Time } from "../widgets/Text.tsx"

const t = texts.figures
const names = ["clients", "in_per_second", "out_per_second", "dropped_per_second"] as const

const timeAt = ({ clients, step_seconds, until }: LoadHistory, index: number): number =>
  until - (clients.length - 1 - index) * step_seconds * 1000

export const Figures = () => {
  const load = useLive<CurrentLoad>("load").value
  const history = useLive<LoadHistory>("load/history").value
  const [pointed, setPointed] = useState<number>()
  const [hasTable, setTable] = useState(false)
  const steps = history?.clients.length ?? 0
  const past = history !== undefined && pointed !== undefined && pointed < steps ? timeAt(history, pointed) : undefined
  return (
    <section aria-label={t.title}>
      <div class="figures">
        {names.map((name) => {
          const values = [...history?.[name] ?? [], load?.[name] ?? 0]
          const value = values[pointed ?? steps] ?? 0
          const tone = name !== "dropped_per_second" ? "" : value > 0 ? "bad" : "idle"
          return (
            <div key={name} class={`card figure ${tone}`}>
              <h2>{t.names[name]}</h2>
              <p>
                <strong>{load === undefined ? "–" : numberText(value)}</strong>
                <span class="quiet">
                  {past === undefined ? t.peak(numberText(Math.max(...values))) : timeText(past)}
                </span>
              </p>
              <Curve values={values} pointed={pointed} onPoint={setPointed} />
            </div>
          )
        })}
      </div>
      <p class="caption quiet">
        {t.span(spanText(Math.max(1, steps) * (history?.step_seconds ?? 10)))}
        <button class="plain" aria-expanded={hasTable} onClick={() => setTable(!hasTable)}>{t.asTable}</button>
      </p>
      {hasTable && history && (
        <Card title={t.history} command={curl("load/history")}>
          <div class="scroll" tabIndex={0}>
            <Table
              rows={history.clients.map((_, index) => steps - 1 - index)}
              keyOf={String}
              empty={t.noHistory}
              columns={[
                { title: texts.columns.time, cell: (index) => <Time at={timeAt(history, index)} /> },
                ...names.map((name) => ({
                  title: t.names[name],
                  kind: "number" as const,
                  cell: (index: number) => history[name][index]
                }))
              ]}
            />
          </div>
        </Card>
      )}
    </section>
  )
}

interface CurveProps {
  readonly values: ReadonlyArray<number>
  /** The index of the value under the pointer. */
  readonly pointed: number | undefined
  readonly onPoint: (index: number | undefined) => void
}

/** A small curve without axes. A table with the same values is always near it, so screen readers skip the curve. */
const Curve = ({ onPoint, pointed, values }: CurveProps) => {
  const highest = Math.max(...values)
  const last = Math.max(1, values.length - 1)
  const points = (values.length === 1 ? [...values, ...values] : values)
    .map((value, at) => `${at},${(82 - 76 * (value / highest || 0)).toFixed(1)}`).join(" ")
  return (
    <svg
      class="curve"
      viewBox={`0 0 ${last} 100`}
      preserveAspectRatio="none"
      aria-hidden
      onPointerMove={({ clientX, currentTarget }) => {
        const { left, width } = currentTarget.getBoundingClientRect()
        onPoint(Math.round((clientX - left) / width * (values.length - 1)))
      }}
      onPointerLeave={() => onPoint(undefined)}
    >
      <polygon points={`0,100 ${points} ${last},100`} />
      <polyline points={points} />
      {pointed !== undefined && <polyline points={`${pointed},0 ${pointed},100`} />}
    </svg>
  )
}
