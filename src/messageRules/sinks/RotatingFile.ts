// The file of a sink. It gets another name when it is large enough or when a new day begins.
// Invariant: a text is on disk when `append` returns.
import { type FileHandle, mkdir, open, readdir, rename, rm, stat } from "node:fs/promises"
import { basename, dirname, join } from "node:path"
import type { SinkSettings } from "../../config/Settings.ts"

const dayOf = (time: number): string => new Date(time).toISOString().slice(0, 10)

/** Other files whose names begin in the same way are never deleted. */
const timestampAtEnd = /\.\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/

/** After a crash or with a full disk, the file may end within a line. Returns the number of bytes that it has added. */
const endLine = async (file: FileHandle, size: number): Promise<number> => {
  if (size === 0) return 0
  const { buffer: [last] } = await file.read(Buffer.alloc(1), 0, 1, size - 1)
  if (last === 0x0a) return 0
  await file.appendFile("\n")
  return 1
}

const longestHead = 64 * 1024

export class RotatingFile {
  private readonly path: string
  private readonly settings: SinkSettings
  private file: FileHandle | undefined
  private bytes = 0
  private day = ""

  constructor(path: string, settings: SinkSettings) {
    this.path = path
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
    if (this.file !== undefined && !isFull && this.day === dayOf(Date.now())) return this.file
    await mkdir(dirname(this.path), { recursive: true })
    if (this.file !== undefined) await this.rotate()
    const file = await open(this.path, "a+", 0o640)
    const { mtimeMs, size } = await file.stat()
    this.file = file
    this.bytes = size + await endLine(file, size)
    this.day = dayOf(size === 0 ? Date.now() : mtimeMs)
    if (this.day === dayOf(Date.now()) && size <= this.settings.maxFileBytes) return file
    await this.rotate()
    return this.ready(more)
  }

  /** `results.jsonl` becomes `results.jsonl.2026-01-31T10-15-00.000`. */
  private async rotate(): Promise<void> {
    await this.close()
    const timestamp = new Date().toISOString().slice(0, -1).replaceAll(":", "-")
    await rename(this.path, `${this.path}.${timestamp}`)
    const folder = dirname(this.path)
    const former = (await readdir(folder)).filter((name) =>
      timestampAtEnd.test(name) && name.replace(timestampAtEnd, "") === basename(this.path)
    ).toSorted()
    for (const name of former.slice(0, Math.max(0, former.length - this.settings.maxFiles + 1))) {
      await rm(join(folder, name), { force: true })
    }
  }

  async close(): Promise<void> {
    const { file } = this
    this.file = undefined
    this.bytes = 0
    await file?.close()
  }
}
