// Exports the fields and the range of the chart as CSV. The broker writes the values of a stream, and the page those
// that no stream keeps.
import { FieldTable, type TableStyle } from "../../../manage/streams/fieldTable.ts"
import { inPath, withQuery } from "../../state/api.ts"
import { question } from "../../widgets/Dialog.tsx"
import { Field, type Fields } from "../../widgets/Form.tsx"
import { save } from "../../widgets/Payload.tsx"
import { type ChartedField, keyOf } from "../address.ts"
import { nameOf } from "../fields.ts"
import type { Curve } from "./Curve.ts"
import { rangeQuery, type Span } from "./ranges.ts"
import { chartTexts } from "./texts.ts"

const t = chartTexts.export

interface Exported extends ChartedField {
  readonly stream: string | undefined
  readonly curve: Curve | undefined
}

const liveTable = (columns: ReadonlyArray<Exported>, [since, until]: Span, style: TableStyle): string => {
  const table = new FieldTable(style)
  const rows = new Map<string, { readonly time: number; readonly values: Array<string | undefined> }>()
  for (const [at, { curve, topic }] of columns.entries()) {
    for (const { id, text, time } of curve?.live ?? []) {
      const row = rows.get(`${topic}#${id}`) ?? { time, values: columns.map(() => undefined) }
      row.values[at] = table.cell(text)
      if (time >= since && time <= until) rows.set(`${topic}#${id}`, row)
    }
  }
  const sorted = [...rows.values()].sort((one, other) => one.time - other.time)
  return table.head(columns) + sorted.map(({ time, values }) => table.row(time, values)).join("")
}

/** The browser writes a download to the disk as it comes, so an export may have any size. */
const download = (stream: string, columns: ReadonlyArray<Exported>, range: string, style: TableStyle): void => {
  const path = withQuery(`api/v1/streams/${inPath(stream)}/export`, { ...rangeQuery(range), ...style })
  const link = document.createElement("a")
  link.href = `${path}&${new URLSearchParams(columns.map((column) => ["column", keyOf(column)]))}`
  link.download = `${stream}.csv`
  link.click()
}

export const askToExport = (all: ReadonlyArray<Exported>, range: string, span: Span): void => {
  const columnsOf = (source: string) => all.filter(({ stream = "" }) => stream === source)
  const sources = [...new Set(all.map(({ stream = "" }) => stream))]
  const label = (source: string) =>
    t.from(source || undefined, columnsOf(source).map((one) => nameOf(one) || one.topic))
  const run = (field: Fields) => {
    const source = sources[Number(field("source"))] ?? ""
    const style: TableStyle = {
      decimal: field("style") === "comma" ? "comma" : "point",
      separator: field("style") === "point" ? "comma" : "semicolon",
      time_zone: new Intl.DateTimeFormat().resolvedOptions().timeZone
    }
    if (source === "") save("live.csv", liveTable(columnsOf(source), span, style))
    else download(source, columnsOf(source), range, style)
  }
  const usual = new Intl.NumberFormat().format(1.5).includes(",") ? "comma" : "point"
  const children = (
    <>
      {sources.length > 1 && (
        <Field label={t.source} name="source" options={Object.fromEntries(sources.map(label).entries())} wide />
      )}
      <Field label={t.style} name="style" options={t.styles} defaultValue={usual} wide />
    </>
  )
  question.set({ words: t, isQuiet: true, run, children })
}
