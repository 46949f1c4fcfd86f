// The least that a server on Bun has to do to store messages, for floor.ts: a log with syncs, which it never
// reads. With a rule, it stores the result of `SELECT topic, payload, timestamp`, and writes it to a file too.
import { isUtf8 } from "node:buffer"
import * as fs from "node:fs"

/** These are the defaults of emqttd: `store.commit_delay`, the batch that does not wait for it, and `batch_time`. */
const commitDelayMillis = 20
const manyMessages = 512
const fileMillis = 100
/** The log is a ring in a file of this size, so a sync writes no metadata. */
const logBytes = 6 * 2 ** 20

const synced = fs.constants.O_WRONLY | fs.constants.O_CREAT | fs.constants.O_DSYNC

export class FloorStore {
  private readonly log: number
  private readonly file: number | undefined
  private readonly isPaced: boolean
  private open = Buffer.alloc(logBytes / 2)
  private spare = Buffer.alloc(logBytes / 2)
  private openBytes = 0
  private position = 0
  private waiting: Array<() => void> = []
  private lines = ""
  private isWriting = false
  private beganAt = 0
  private timer: ReturnType<typeof setTimeout> | undefined

  constructor(folder: string, { hasRule, isPaced }: { readonly hasRule: boolean; readonly isPaced: boolean }) {
    fs.writeFileSync(`${folder}/log`, Buffer.alloc(logBytes), { flush: true })
    this.log = fs.openSync(`${folder}/log`, synced)
    this.file = hasRule ? fs.openSync(`${folder}/out.jsonl`, synced | fs.constants.O_APPEND) : undefined
    this.isPaced = isPaced
  }

  /** bytes[topicEnd..end) are the identifier and the payload of a PUBLISH. Calls `done` after the sync. */
  add(topic: string, bytes: Buffer, [start, topicEnd, end]: readonly [number, number, number], done: () => void): void {
    if (this.file === undefined) this.openBytes += bytes.copy(this.open, this.openBytes, start, end)
    else {
      const data = bytes.subarray(topicEnd + 2, end)
      const payload = data.toString(isUtf8(data) ? "utf8" : "base64")
      const line = `${JSON.stringify({ topic, payload, timestamp: Date.now() })}\n`
      this.openBytes += this.open.write(line, this.openBytes)
      if (this.lines === "") setTimeout(this.writeFile, fileMillis, this.file)
      this.lines += line
    }
    const count = this.waiting.push(done)
    if (count === 1 || count === manyMessages) this.plan()
  }

  private plan(): void {
    if (this.isWriting || this.waiting.length === 0) return
    clearTimeout(this.timer)
    if (!this.isPaced || this.waiting.length >= manyMessages) setImmediate(this.commit)
    else this.timer = setTimeout(this.commit, Math.max(1, this.beganAt + commitDelayMillis - performance.now()))
  }

  private readonly commit = (): void => {
    const { open, openBytes, waiting } = this
    this.isWriting = true
    this.beganAt = performance.now()
    this.open = this.spare
    this.spare = open
    this.openBytes = 0
    this.waiting = []
    if (this.position + openBytes > logBytes) this.position = 0
    fs.write(this.log, open, 0, openBytes, this.position, (error) => {
      if (error !== null) throw error
      for (const done of waiting) done()
      this.position += openBytes
      this.isWriting = false
      this.plan()
    })
  }

  private readonly writeFile = (file: number): void => {
    fs.write(file, this.lines, (error) => {
      if (error !== null) throw error
    })
    this.lines = ""
  }
}
