// Keeps a backup or an export from taking the disk space that the stores need. On a tight disk the broker deletes
// history and refuses messages (SpaceBudget.ts), so the copy has to fail before that.
// A copy takes space in two ways: with its own files, and because the write-ahead log of a store grows for as long as a
// snapshot of it is open.
import * as fs from "node:fs"
import * as path from "node:path"
import { sumOf } from "../../base/std/collections.ts"
import { tryOr } from "../../base/std/errors.ts"
import { bytesText } from "../../base/std/text.ts"
import { freeBytesAt, headroomOf, reservePartOf, reserveParts } from "../Space.ts"
import { StoreError } from "../sqlite/failures.ts"
import { walBytes } from "../sqlite/walSpace.ts"

/** A copy calls `require` again after it has written this much. */
export const copyStepBytes = 256 * 1024

const sizeOf = (file: string): number => fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0

/** Subvolumes and overlays share their space, although they are different devices. */
const shareSpace = (one: string, other: string): boolean =>
  fs.statSync(one).dev === fs.statSync(other).dev || Math.abs(freeBytesAt(one) - freeBytesAt(other)) < copyStepBytes

const diskBytesAt = (file: string): number =>
  tryOr(() => {
    const { blocks, bsize } = fs.statfsSync(file)
    return blocks * bsize
  }, Infinity)

interface Store {
  readonly file: string
  readonly isOnSameDisk: boolean
  readonly walBytesAtStart: number
}

export class CopyRoom {
  private readonly target: string | undefined
  private readonly stores: ReadonlyArray<Store>
  private readonly largestBytes: number
  /** `take` grants this many further bytes without a check. */
  private grantedBytes = 0

  /** `files` are the stores of all workers. `target` is the directory of the copy; undefined for a pipe. */
  constructor(files: ReadonlyArray<string>, target: string | undefined) {
    this.target = target && path.resolve(target)
    this.stores = files.filter((file) => fs.existsSync(file)).map((link) => fs.realpathSync(link))
      .map((file) => ({
        file,
        isOnSameDisk: target !== undefined && shareSpace(file, target),
        walBytesAtStart: walBytes(file)
      }))
    this.largestBytes = Math.max(0, ...this.stores.map(({ file }) => sizeOf(file)))
  }

  /** Like `require`, for many small writes. */
  take(bytes: number): void {
    if (bytes > this.grantedBytes) this.require(this.grantedBytes = Math.max(bytes, copyStepBytes))
    this.grantedBytes -= bytes
  }

  /** Throws unless the copy can take this much more. */
  require(bytes = copyStepBytes): void {
    const kept = Math.max(0, ...this.stores.filter(({ isOnSameDisk }) => isOnSameDisk).map((one) => this.keptFor(one)))
    const free = this.target === undefined ? Infinity : freeBytesAt(this.target)
    if (free < bytes + kept) {
      const beside = kept === 0 ? "" : `, and the store on the same disk needs ${bytesText(kept)}`
      throw new StoreError(
        "full",
        `${this.target}: only ${bytesText(free)} are free. The copy needs ${bytesText(bytes)}${beside}. ` +
          "Free some space, or use another disk"
      )
    }
    for (const store of this.stores) {
      const { file, walBytesAtStart } = store
      if (walBytes(file) - walBytesAtStart <= copyStepBytes || freeBytesAt(file) >= this.keptFor(store)) continue
      throw new StoreError("full", `store ${file}: its disk has no room for the changes that arrive during the copy`)
    }
  }

  /** Each worker counts on an equal share. The second headroom is for what arrives between two checks. */
  private keptFor({ file }: Store): number {
    const workers = this.stores.length
    const limit = this.largestBytes + freeBytesAt(file) / workers
    return Math.ceil(workers * (2 * headroomOf(limit) + reserveParts * reservePartOf(diskBytesAt(file) / workers)))
  }

  /** No copy of all stores is larger. */
  get storedBytes(): number {
    return sumOf(this.stores, ({ file }) => sizeOf(file) + walBytes(file))
  }
}

/** An open file has no path, so its device tells whether it shares the disk of a store. */
export const roomOfOutput = (stores: ReadonlyArray<{ readonly file: string }>, handle: number): CopyRoom => {
  const output = fs.fstatSync(handle)
  const files = stores.map(({ file }) => file).filter((file) => fs.existsSync(file))
  const beside = files.find((file) => output.isFile() && fs.statSync(file).dev === output.dev)
  return new CopyRoom(files, beside && path.dirname(fs.realpathSync(beside)))
}
