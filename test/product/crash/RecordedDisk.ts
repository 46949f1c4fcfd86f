// A disk that can lose power. A process with `environment` records its writes and syncs (recordDisk.c), and `cutPower`
// then leaves the files of the store as a disk may have them: what was synced, and any part of the rest. A new or
// deleted file counts as synced only after a sync of its folder.
// Invariant: the records explain every byte of the real files. Otherwise `cutPower` throws, because it missed a write.
import { spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as path from "node:path"
import { oncePerRun } from "../../support/runDirectory.ts"

export const canRecord = process.platform === "linux"

/** The reason to skip the tests, if the library cannot be built. */
export const missingRecorder = spawnSync("cc", ["--version"]).status === 0
  ? undefined
  : "a C compiler is missing: apt-get install gcc libc6-dev"

const library = (): string => {
  const source = path.join(import.meta.dirname, "recordDisk.c")
  const folder = oncePerRun("record-disk", (cwd) => {
    const { status, stderr } = spawnSync(
      "cc",
      ["-shared", "-fPIC", "-o", "recordDisk.so", source, "-ldl", "-lpthread"],
      { cwd }
    )
    if (status !== 0) throw new Error(`cc: ${stderr}`)
  })
  return path.join(folder, "recordDisk.so")
}

const Kind = { Write: 1, Truncate: 2, Sync: 3, Unlink: 4, SyncFolder: 5 }
const recordBytes = 128
const sectorBytes = 512

interface Step {
  readonly kind: number
  readonly name: string
  /** The position of a write, or the new size of a file. */
  readonly offset: number
  readonly bytes: Buffer
}

class File {
  unsynced: Array<Step> = []
  private room: Buffer
  private size: number

  constructor(synced: Buffer = Buffer.alloc(0)) {
    this.room = Buffer.from(synced)
    this.size = synced.length
  }

  /** Moves the unsynced changes to the disk, each sector only if `keeps` says so. Returns the content. */
  settle(keeps: () => boolean = () => true): Buffer {
    for (const { bytes, kind, offset } of this.unsynced.splice(0)) {
      if (kind === Kind.Truncate && keeps()) this.resize(offset)
      for (let at = 0, end = 0; at < bytes.length; at = end) {
        end = Math.min(bytes.length, at + sectorBytes - (offset + at) % sectorBytes)
        if (!keeps()) continue
        this.resize(Math.max(this.size, offset + end))
        bytes.copy(this.room, offset + at, at, end)
      }
    }
    return this.room.subarray(0, this.size)
  }

  private resize(size: number): void {
    if (size > this.room.length) this.room = Buffer.concat([this.room], size * 2)
    if (size < this.size) this.room.fill(0, size, this.size)
    this.size = size
  }
}

export class RecordedDisk {
  readonly environment: Readonly<Record<string, string>>
  private readonly data: string
  private readonly records: string
  private readonly killOrder: string
  private readonly pauseOrder: string
  private atStart = new Map<string, Buffer>()

  /** The stores of all workers are in the directory `data`. The records go into `scratch`. */
  constructor(data: string, scratch: string) {
    fs.mkdirSync(data, { recursive: true, mode: 0o700 })
    this.data = fs.realpathSync(data)
    this.records = path.join(scratch, "records")
    this.killOrder = path.join(scratch, "kill")
    this.pauseOrder = path.join(scratch, "pause")
    this.environment = {
      LD_PRELOAD: library(),
      DISK_FOLDER: this.data,
      DISK_RECORDS: this.records,
      DISK_KILL: this.killOrder,
      DISK_PAUSE: this.pauseOrder
    }
  }

  /** Call this before each start of a process, or within `whileHalted`. The files count as synced. */
  begin(): void {
    this.atStart = this.realFiles()
    fs.writeFileSync(this.records, "")
    fs.rmSync(this.killOrder, { force: true })
    fs.rmSync(this.pauseOrder, { force: true })
  }

  /** Records nothing until the next `begin`. The records of a long run would fill the disk. */
  pause(): void {
    fs.writeFileSync(this.pauseOrder, "")
  }

  /** Runs the action between two steps. */
  async whileHalted(action: () => void): Promise<void> {
    const holder = spawn("flock", [this.records, "sh", "-c", "echo; read line"])
    await once(holder.stdout, "data")
    try {
      action()
    } finally {
      holder.stdin.end()
    }
  }

  /**
   * The process is killed instead of making this step, counted from now. A step is a write, a sync or a deletion. The
   * `companions` are the IDs of processes that die with it.
   */
  killAt(step: number, companions: ReadonlyArray<number> = []): void {
    fs.writeFileSync(`${this.killOrder}.new`, [step, ...companions].join(" "))
    fs.renameSync(`${this.killOrder}.new`, this.killOrder)
  }

  /** The number of steps since `begin`. */
  get steps(): number {
    return this.readSteps().length
  }

  /** What the process has asked of the disk since the step with this number. */
  totalsSince(first: number): { fsyncs: number; fdatasyncs: number; bytes: number } {
    const steps = this.readSteps().slice(first)
    const syncs = steps.filter(({ kind }) => kind === Kind.Sync || kind === Kind.SyncFolder)
    const fdatasyncs = syncs.filter(({ offset }) => offset === 1).length
    const bytes = steps.reduce((sum, step) => sum + step.bytes.length, 0)
    return { fsyncs: syncs.length - fdatasyncs, fdatasyncs, bytes }
  }

  /** Call this after `killAt` has ended the process. `keeps` decides about each unsynced sector and name. */
  cutPower(keeps: () => boolean): void {
    const steps = this.readSteps()
    const real = this.realFiles()
    const recorded = this.replay(steps, () => true)
    for (const name of new Set([...real.keys(), ...recorded.keys()])) {
      const [one = Buffer.alloc(0), other = Buffer.alloc(0)] = [real.get(name), recorded.get(name)]
      // Bun pads the write-ahead log with zeros by a direct system call.
      const padded = name.endsWith("-wal") ? Buffer.concat([other], Math.max(one.length, other.length)) : other
      if (!one.equals(padded)) throw new Error(`${name} was changed in a way that recordDisk.c does not see`)
    }
    for (const name of this.storeFiles()) fs.rmSync(path.join(this.data, name))
    for (const [name, bytes] of this.replay(steps, keeps)) {
      fs.writeFileSync(path.join(this.data, name), bytes, { mode: 0o600 })
    }
  }

  private replay(steps: ReadonlyArray<Step>, keeps: () => boolean): Map<string, Buffer> {
    const files = new Map([...this.atStart].map(([name, bytes]) => [name, new File(bytes)]))
    let syncedFolder = new Map(files)
    for (const step of steps) {
      if (step.kind === Kind.SyncFolder) {
        const isInside = ([name]: [string, File]) => path.dirname(name) === path.normalize(step.name)
        syncedFolder = new Map([...[...syncedFolder].filter((one) => !isInside(one)), ...[...files].filter(isInside)])
      } else if (step.kind === Kind.Unlink) files.delete(step.name)
      else {
        const file = files.get(step.name) ?? new File()
        files.set(step.name, file)
        if (step.kind === Kind.Sync) file.settle()
        else file.unsynced.push(step)
      }
    }
    const left = new Map<string, Buffer>()
    for (const name of new Set([...files.keys(), ...syncedFolder.keys()])) {
      const file = (keeps() ? files : syncedFolder).get(name)
      if (file !== undefined) left.set(name, file.settle(keeps))
    }
    return left
  }

  private readSteps(): ReadonlyArray<Step> {
    const all = fs.readFileSync(this.records)
    const steps: Array<Step> = []
    for (let at = 0; at < all.length;) {
      const end = at + recordBytes + all.readUInt32LE(at + 4)
      steps.push({
        kind: all.readUInt32LE(at),
        offset: Number(all.readBigUInt64LE(at + 8)),
        name: all.toString("utf8", at + 16, all.indexOf(0, at + 16)),
        bytes: all.subarray(at + recordBytes, end)
      })
      at = end
    }
    return steps
  }

  private storeFiles(): ReadonlyArray<string> {
    return fs.globSync(["store.sqlite*", "worker-*/store.sqlite*"], { cwd: this.data })
  }

  private realFiles(): Map<string, Buffer> {
    const names = this.storeFiles().filter((name) => !/-shm|\.lock/.test(name))
    return new Map(names.map((name) => [name, fs.readFileSync(path.join(this.data, name))]))
  }
}

/** Chooses how much of the unsynced data a cut keeps: nothing, half, or nearly all. */
export const someSectors = (random: (below: number) => number): () => boolean => {
  const percent = [0, 0, 50, 99][random(4)] ?? 0
  return () => random(100) < percent
}
