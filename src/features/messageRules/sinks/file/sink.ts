// Writes results into a file: a line of JSON or CSV for each, or a line of the message rule's template. A line is on
// disk before its result leaves the broker.
import { Effect, Result } from "effect"
import { existsSync } from "node:fs"
import { access, constants, type FileHandle, mkdir, open, readdir, rename, rm, stat, statfs } from "node:fs/promises"
import { basename, dirname, join, resolve } from "node:path"
import { csvCell } from "../../../../base/platform/csvCell.ts"
import { isWindows } from "../../../../base/platform/windows/isWindows.ts"
import { sumOf } from "../../../../base/std/collections.ts"
import { errorCode, errorMessage } from "../../../../base/std/errors.ts"
import { bytesText } from "../../../../base/std/text.ts"
import { type Envelope, fieldsJson, templateFields } from "../../Envelope.ts"
import type { SinkSettings } from "../../settings/sinks.ts"
import { type OpenSink, SinkFailed, type Writer, wrongSetting } from "../../Sink.ts"
import { isJsonTemplate, parseTemplate, type Template } from "../../template.ts"
import { exactText, oneLine, plainOrJson } from "../filledRaw.ts"
import { writeFitting } from "../writeFitting.ts"
import { cellsOf, csvLine, looksLikeCsv, parseCsv } from "./csv.ts"

const dayOf = (time: number): string => new Date(time).toISOString().slice(0, 10)

/** Other files whose names begin in the same way are never deleted. */
const timestampAtEnd = /\.\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/

/** The oldest files that `maxFiles` has no room for beside the present one. */
const excessFiles = async (path: string, maxFiles: number): Promise<ReadonlyArray<string>> => {
  if (maxFiles === 0) return []
  const folder = dirname(path)
  const former = (await readdir(folder)).filter((name) =>
    timestampAtEnd.test(name) && name.replace(timestampAtEnd, "") === basename(path)
  ).toSorted()
  return former.slice(0, Math.max(0, former.length - maxFiles + 1)).map((name) => join(folder, name))
}

/** The sink can delete nothing in a folder that it cannot read. */
export const countExcessFiles = ({ maxFiles, path }: SinkSettings, dataDir: string): Promise<number> =>
  excessFiles(resolve(dataDir, path), maxFiles).then(({ length }) => length, () => 0)

/** After a crash or with a full disk, the file may end within a line. Returns the number of bytes that it has added. */
const endLine = async (file: FileHandle, size: number): Promise<number> => {
  if (size === 0) return 0
  const { buffer: [last] } = await file.read(Buffer.alloc(1), 0, 1, size - 1)
  if (last === 0x0a) return 0
  await file.appendFile("\n")
  return 1
}

const longestHead = 64 * 1024

/** The sink leaves a tenth of the store's disk free, but no more than this. The results then wait in that space. */
const maxLeftBytes = 1024 ** 3

/** Rejects if the disk is too short for `more` bytes. A system that does not tell its free space shows ENOSPC later. */
const checkSpace = async (file: FileHandle, path: string, dataDir: string, more: number): Promise<void> => {
  const [disk, data] = await Promise.all([statfs(path).catch(() => undefined), stat(dataDir).catch(() => undefined)])
  if (disk === undefined || disk.blocks === 0) return
  const free = disk.bavail * disk.bsize
  const left = data?.dev === (await file.stat()).dev ? Math.min(maxLeftBytes, disk.blocks * disk.bsize / 10) : 0
  if (free - more >= left) return
  const kept = left === 0 ? "" : `, and the sink leaves ${bytesText(left)} to the store`
  throw new Error(`the disk has only ${bytesText(free)} free${kept}. Move or delete old files`)
}

/**
 * Log rotation: the file gets another name when it is large enough or when a new day begins. A text is on disk when
 * `append` returns.
 */
class RotatingFile {
  private readonly path: string
  private readonly settings: SinkSettings
  private readonly dataDir: string
  private file: FileHandle | undefined
  private bytes = 0
  private day = ""
  /** A file that is mounted by itself cannot be renamed, so it goes on beyond its day. */
  private isMounted = false

  constructor(path: string, settings: SinkSettings, dataDir: string) {
    this.path = path
    this.dataDir = dataDir
    this.settings = settings
  }

  /** Returns the first line of the file that takes the next `more` bytes. Undefined: this file is empty. */
  async firstLine(more: number): Promise<string | undefined> {
    const file = await this.ready(more)
    if (this.bytes === 0) return undefined
    const { buffer, bytesRead } = await file.read(Buffer.alloc(longestHead), 0, longestHead, 0)
    return /^\ufeff?((?:"[^"]*"|[^\r\n])*)/.exec(buffer.toString("utf8", 0, bytesRead))?.[1]
  }

  /** With `isSameFile`, the text goes into the file that `firstLine` has read. */
  async append(text: string, isSameFile = false): Promise<void> {
    const data = Buffer.from(text)
    const file = (isSameFile ? this.file : undefined) ?? await this.ready(data.length)
    await checkSpace(file, this.path, this.dataDir, data.length)
    try {
      await file.appendFile(data)
      await file.datasync()
      this.bytes += data.length
    } catch (error) {
      // A part of the text may have been written. The next attempt begins a new line.
      await this.close()
      throw error
    }
  }

  /** Other rules, workers and programs may have given the file another name, or made it longer. */
  private async follow(): Promise<void> {
    if (this.file === undefined) return
    const [own, present] = await Promise.all([this.file.stat(), stat(this.path).catch(() => undefined)])
    if (present?.ino === own.ino) this.bytes = own.size
    else await this.close()
  }

  private async ready(more: number): Promise<FileHandle> {
    await this.follow()
    const isFull = this.bytes > 0 && this.bytes + more > this.settings.maxFileBytes
    if (this.file !== undefined && !isFull && this.isOfToday) return this.file
    await mkdir(dirname(this.path), { recursive: true })
    if (this.file !== undefined) await this.rotate(isFull)
    const file = await open(this.path, "a+", 0o640)
    const { mtimeMs, size } = await file.stat()
    this.file = file
    this.bytes = size + await endLine(file, size)
    this.day = dayOf(size === 0 ? Date.now() : mtimeMs)
    if (this.isOfToday && size <= this.settings.maxFileBytes) return file
    await this.rotate(size > this.settings.maxFileBytes)
    return this.ready(more)
  }

  private get isOfToday(): boolean {
    return this.isMounted || this.day === dayOf(Date.now())
  }

  /** `results.jsonl` becomes `results.jsonl.2026-01-31T10-15-00.000`. */
  async rotate(isFull: boolean): Promise<void> {
    await this.close()
    const nameAt = (time: number) => `${this.path}.${new Date(time).toISOString().slice(0, -1).replaceAll(":", "-")}`
    let time = Date.now()
    // A rename would replace a file of the same millisecond.
    while (existsSync(nameAt(time))) time++
    try {
      await rename(this.path, nameAt(time))
    } catch (error) {
      // On Windows, EBUSY means that another program has the file open.
      if (errorCode(error) !== "EBUSY" || isWindows) throw error
      this.isMounted = true
      if (!isFull) return
      const message = "the file is full, and a mounted file cannot be rotated. Empty it, or mount its directory"
      throw new Error(message, { cause: error })
    }
    for (const file of await excessFiles(this.path, this.settings.maxFiles)) await rm(file, { force: true })
  }

  async close(): Promise<void> {
    const { file } = this
    this.file = undefined
    this.bytes = 0
    await file?.close()
  }
}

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

/**
 * The first line of each file names the columns. Returns the positions of the rows that have other ones. With
 * `isChanged`, other settings have made these rows than the last ones, so other columns begin a new file.
 */
const appendRows = async (file: RotatingFile, rows: ReadonlyArray<ReadonlyMap<string, string>>, isChanged: boolean) => {
  const bytes = sumOf(rows, (row) => Buffer.byteLength([...row.values()].join()) + 1)
  let head = await file.firstLine(bytes)
  const named = new Set(cellsOf(head ?? "").map(csvCell))
  if (isChanged && head !== undefined && [...rows[0]?.keys() ?? []].some((name) => !named.has(name))) {
    await file.rotate(false)
    head = await file.firstLine(bytes)
  }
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
  const found = await stat(path).catch((error) => errorCode(error) === "ENOENT" ? undefined : Promise.reject(error))
  if (found === undefined) return checkWritable(dirname(path), true)
  if (found.isDirectory() && !isFolder) throw Object.assign(new Error("a directory"), { code: "EISDIR" })
  await access(path, constants.W_OK)
}

export const openSink: OpenSink = Effect.fnUntraced(function* (settings, { dataDir }) {
  const name = `sinks.${settings.name}`
  if (settings.path === "") return yield* wrongSetting(`${name}.path is missing`)
  const path = resolve(dataDir, settings.path)
  const file = new RotatingFile(path, settings, dataDir)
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
      catch: (error) =>
        new SinkFailed({ kind: "passing", message: `${path}: ${errorCode(error) || errorMessage(error)}` })
    })
  let lastFormat: string | undefined
  const table: Writer["write"] = (results) =>
    writeFitting(
      name,
      results,
      rowOf,
      (rows) =>
        Effect.flatMap(inTurn(() => appendRows(file, rows, results[0]?.format !== lastFormat)), (others) => {
          lastFormat = results[0]?.format
          const message = `${name}: the first line of the file lacks a field of the result. Move the file away`
          const refused = new Map(others.map((index) => [index, message]))
          return refused.size === 0 ? Effect.void : Effect.fail(new SinkFailed({ kind: "data", message, refused }))
        })
    )
  return {
    probe: Effect.as(inTurn(() => checkWritable(path)), `the broker may write ${path}`),
    writer: (template) =>
      Result.map(parseTemplate(template), (parsed) => {
        if (template === "" && settings.format === "csv") return { write: table, isSerial: true }
        const lineOf = template === "" ? fieldsJson : lineWriter(settings, parsed)
        return {
          // Each batch costs a sync, and the file takes one at a time anyway.
          isSerial: true,
          write: (results) =>
            writeFitting(name, results, lineOf, (lines) => inTurn(() => file.append(`${lines.join("\n")}\n`)))
        }
      })
  }
})
