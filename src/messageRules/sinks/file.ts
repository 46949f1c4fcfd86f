// Writes results into a file: a line of JSON or CSV for each, or a line of the message rule's template. Invariant: a
// line is on disk before its result leaves the broker.
import { Effect, Result } from "effect"
import { access, constants, stat } from "node:fs/promises"
import { dirname, resolve } from "node:path"
import type { SinkSettings } from "../../config/Settings.ts"
import { type Envelope, templateFields } from "../Envelope.ts"
import { type OpenSink, SinkFailed, type Writer } from "../Sink.ts"
import { jsonOf } from "../sql/Value.ts"
import { isJsonTemplate, parseTemplate, type Template } from "../template.ts"
import { cellsOf, csvCell, csvLine, looksLikeCsv, parseCsv } from "./formats/csv.ts"
import { exactText, oneLine, plainOrJson } from "./formats/filledRaw.ts"
import { RotatingFile } from "./RotatingFile.ts"
import { writeFitting } from "./writeFitting.ts"

const codeOf = (error: unknown): string =>
  error instanceof Error && "code" in error ? String(error.code) : String(error)

const lineWriter = ({ format, path }: SinkSettings, template: Template): (result: Envelope) => string => {
  const cells = parseCsv(template, true)
  const seemsCsv = !isJsonTemplate(template) && (/\.[ct]sv$/i.test(path) || looksLikeCsv(cells))
  return format === "csv" || (format === "auto" && seemsCsv)
    ? (result) => csvLine(cells, templateFields(result))
    : (result) => oneLine(plainOrJson(template, templateFields(result)))
}

/** The cells of a result by the names of their columns, both as CSV. */
const rowOf = ({ fields }: Envelope): ReadonlyMap<string, string> =>
  new Map(Object.entries(fields).map(([name, value]) => [csvCell(exactText(name)), csvCell(exactText(value))]))

/** The first line of each file names the columns. Returns the positions of the rows that have other ones. */
const appendRows = async (file: RotatingFile, rows: ReadonlyArray<ReadonlyMap<string, string>>) => {
  const head = await file.firstLine(rows.reduce((sum, row) => sum + Buffer.byteLength([...row.values()].join()) + 1, 0))
  const columns = head === undefined ? [...rows[0]?.keys() ?? []] : cellsOf(head).map(csvCell)
  const known = new Set(columns)
  const fits = rows.map((row) => [...row.keys()].every((name) => known.has(name)))
  const lines = rows.filter((_, index) => fits[index]).map((row) => columns.map((name) => row.get(name) ?? ""))
  // Readers skip an empty line.
  const text = [...(head === undefined ? [columns] : []), ...lines].map((cells) => `${cells.join() || `""`}\n`).join("")
  await file.append(text, true)
  return fits.flatMap((isFit, index) => isFit ? [] : [index])
}

/** Rejects if the file cannot be written or made. It makes nothing. */
const checkWritable = async (path: string, isFolder = false): Promise<void> => {
  const found = await stat(path).catch((error) => codeOf(error) === "ENOENT" ? undefined : Promise.reject(error))
  if (found === undefined) return checkWritable(dirname(path), true)
  if (found.isDirectory() && !isFolder) throw Object.assign(new Error("a directory"), { code: "EISDIR" })
  await access(path, constants.W_OK)
}

export const openSink: OpenSink = (settings, { dataDir }) =>
  Effect.gen(function* () {
    const name = `sinks.${settings.name}`
    if (settings.path === "") return yield* new SinkFailed({ kind: "setting", message: `${name}.path is missing` })
    const path = resolve(dataDir, settings.path)
    const file = new RotatingFile(path, settings)
    /** One write at a time. */
    let last: Promise<unknown> = Promise.resolve()
    // A write that was interrupted still goes on.
    yield* Effect.addFinalizer(() => Effect.promise(() => last.then(() => file.close())))
    const inTurn = <A>(work: () => Promise<A>): Effect.Effect<A, SinkFailed> =>
      Effect.tryPromise({
        try: () => {
          const next = last.then(work)
          last = next.catch(() => {})
          return next
        },
        catch: (error) => new SinkFailed({ kind: "passing", message: `${path}: ${codeOf(error)}` })
      })
    const table: Writer["write"] = (results) =>
      writeFitting(name, results, rowOf, (rows) =>
        Effect.flatMap(inTurn(() => appendRows(file, rows)), (others) => {
          const message = `${name}: the first line of the file lacks a field of the result. Move the file away`
          const refused = new Map(others.map((index) => [index, message]))
          return refused.size === 0 ? Effect.void : Effect.fail(new SinkFailed({ kind: "data", message, refused }))
        }))
    return {
      probe: Effect.as(inTurn(() => checkWritable(path)), `the broker may write ${path}`),
      writer: (template) =>
        Result.map(parseTemplate(template), (parsed) => {
          if (template === "" && settings.format === "csv") return { write: table }
          const lineOf = template === "" ? ({ fields }: Envelope) => jsonOf(fields) : lineWriter(settings, parsed)
          return {
            write: (results) =>
              writeFitting(name, results, lineOf, (lines) => inTurn(() => file.append(`${lines.join("\n")}\n`)))
          }
        })
    }
  })
