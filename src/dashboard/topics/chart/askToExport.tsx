// Exports the fields and the range of the chart as one CSV file. The broker writes the values of a stream. The page
// writes those that no stream keeps, and merges the rows of several sources.
import { FieldTable, type TableStyle } from "../../../manage/streams/fieldTable.ts"
import { inPath, request, withQuery } from "../../state/api.ts"
import { download } from "../../state/download.ts"
import { question } from "../../widgets/Dialog.tsx"
import { Field, type Fields } from "../../widgets/Form.tsx"
import { save } from "../../widgets/Payload.tsx"
import { type ChartedField, keyOf } from "../address.ts"
import type { Curve } from "./Curve.ts"
import { rangeQuery, type Span } from "./ranges.ts"
import { chartTexts } from "./texts.ts"

const t = chartTexts.export

interface Exported extends ChartedField {
  readonly stream: string | undefined
  readonly curve: Curve | undefined
}

interface Row {
  readonly time: number
  /** The cells as CSV, by their columns. */
  readonly cells: Map<Exported, string | undefined>
}

const liveRows = (columns: ReadonlyArray<Exported>, [since, until]: Span, table: FieldTable): ReadonlyArray<Row> => {
  const rows = new Map<string, Row>()
  for (const column of columns) {
    for (const { id, text, time } of column.curve?.live ?? []) {
      const key = `${column.topic}#${id}`
      const row = rows.get(key) ?? { time, cells: new Map() }
      row.cells.set(column, table.cell(text))
      if (time >= since && time <= until) rows.set(key, row)
    }
  }
  return [...rows.values()]
}

const streamRows = (columns: ReadonlyArray<Exported>, csv: string, table: FieldTable): ReadonlyArray<Row> =>
  table.split(csv).slice(1).map((cells) => ({
    time: Number(cells.at(-1)),
    cells: new Map(columns.map((column, at) => [column, cells[at + 1]]))
  }))

interface Export {
  readonly all: ReadonlyArray<Exported>
  readonly range: string
  readonly span: Span
  readonly style: TableStyle
}

const columnsOf = ({ all }: Export, source: string | undefined) => all.filter(({ stream }) => stream === source)

const pathOf = (wanted: Export, stream: string): string => {
  const path = withQuery(`api/v1/streams/${inPath(stream)}/export`, { ...rangeQuery(wanted.range), ...wanted.style })
  return `${path}&${new URLSearchParams(columnsOf(wanted, stream).map((column) => ["column", keyOf(column)]))}`
}

/** Merges the rows of all sources in memory. If a stream has a gap, it saves the rest and then fails. */
const saveMerged = async (wanted: Export, sources: ReadonlyArray<string | undefined>): Promise<void> => {
  const { all, span, style } = wanted
  const table = new FieldTable(style)
  let rows = liveRows(columnsOf(wanted, undefined), span, table)
  let gap: string | undefined
  for (const stream of sources.filter((one) => one !== undefined)) {
    const response = await request("GET", pathOf(wanted, stream), { headers: { "emqttd-gaps": "append" } })
    const [csv = "", reason] = (await response.text()).split("\0")
    gap ??= reason ?? (response.headers.has("emqttd-missing") ? t.missingNode : undefined)
    rows = rows.concat(streamRows(columnsOf(wanted, stream), csv, table))
  }
  const lines = rows.toSorted((one, other) => one.time - other.time)
    .map(({ cells, time }) => table.row(time, all.map((column) => cells.get(column))))
  save("chart.csv", table.head(all) + lines.join(""))
  if (gap !== undefined) throw new Error(t.incomplete(gap))
}

export const askToExport = (all: ReadonlyArray<Exported>, range: string, span: Span): void => {
  const sources = [...new Set(all.map(({ stream }) => stream))]
  const run = async (field: Fields) => {
    const style: TableStyle = {
      decimal: field("style") === "comma" ? "comma" : "point",
      separator: field("style") === "point" ? "comma" : "semicolon",
      time_zone: new Intl.DateTimeFormat().resolvedOptions().timeZone
    }
    const [wanted, only] = [{ all, range, span, style }, sources.length === 1 ? sources[0] : undefined]
    if (only === undefined) await saveMerged(wanted, sources)
    else download(pathOf(wanted, only))
  }
  const usual = new Intl.NumberFormat().format(1.5).includes(",") ? "comma" : "point"
  const children = <Field label={t.style} name="style" options={t.styles} defaultValue={usual} wide />
  const manual = "docs/guides/history.md#export-messages-to-csv-or-json"
  question.set({ words: t, manual, isQuiet: true, run, children })
}
