// Reads SQLite's write-ahead log (sqlite.org/fileformat2.html). SQLite takes the first frame with a wrong checksum for
// the end, and drops all later commits in silence. This tells damage from the torn end that a crash leaves. A frame
// counts as damaged only if a later commit is intact, and if a power cut does not explain it.
import * as fs from "node:fs"
import { errorCode } from "../../../base/std/errors.ts"

export const pageBytes = 4096
const headerBytes = 32
/** Page number, size of the database if the frame ends a commit, two salts, two checksums. */
const frameHeaderBytes = 24
const frameBytes = frameHeaderBytes + pageBytes
const saltAt = 8
const sumsAt = 16
const framesAtOnce = 64

type Sums = readonly [number, number]

export interface Frame {
  readonly page: number
  /** The number of pages in the database after this commit. 0 if the commit has further frames. */
  readonly pageCount: number
  /** Where the page stands in the file. */
  readonly position: number
  /** The page, if a flipped bit was corrected. */
  readonly corrected?: Buffer
}

export interface Wal {
  /** The frames up to the last commit, also behind damage. */
  readonly frames: ReadonlyArray<Frame>
  /** "bit": the frames are complete, and at most one bit of a page is wrong. "frames": any change may be lost. */
  readonly damage?: "bit" | "frames"
}

export const readAt = (handle: number, position: number, bytes: Buffer): Buffer =>
  bytes.fill(0, fs.readSync(handle, bytes, 0, bytes.length, position))

const wordsOf = ({ buffer, byteOffset, length }: Buffer) => new Int32Array(buffer, byteOffset, length / 4)

const checksum = (bytes: Buffer, seed: Sums): Sums => {
  const words = wordsOf(bytes)
  let [first, second] = seed
  for (let at = 0; at < words.length; at += 2) {
    first = (first + (words[at] ?? 0) + second) | 0
    second = (second + (words[at + 1] ?? 0) + first) | 0
  }
  return [first, second]
}

const sumsOf = (frame: Buffer, seed: Sums): Sums =>
  checksum(frame.subarray(frameHeaderBytes), checksum(frame.subarray(0, saltAt), seed))
const pairAt = (bytes: Buffer, at: number): Sums => [bytes.readInt32BE(at), bytes.readInt32BE(at + 4)]
const bitsIn = (word: number): number => word === 0 ? 0 : 1 + bitsIn(word & (word - 1))
const distance = (one: Sums, other: Sums): number => bitsIn(one[0] ^ other[0]) + bitsIn(one[1] ^ other[1])
const commitsIn = (frames: ReadonlyArray<Frame>): number => frames.filter(({ pageCount }) => pageCount > 0).length
const committed = (frames: ReadonlyArray<Frame>) =>
  frames.slice(0, frames.findLastIndex(({ pageCount }) => pageCount > 0) + 1)

const frameOf = (bytes: Buffer, index: number): Frame => ({
  page: bytes.readUInt32BE(0),
  pageCount: bytes.readUInt32BE(4),
  position: headerBytes + index * frameBytes + frameHeaderBytes
})

/** The intact frames that differ from this one in one bit. A word enters the sums with two Fibonacci numbers. */
const originalsOf = (frame: Buffer, seed: Sums, salt: Sums): ReadonlyArray<Buffer> => {
  const [found, stored] = [sumsOf(frame, seed), pairAt(frame, sumsAt)]
  const wrongSalt = distance(pairAt(frame, saltAt), salt)
  const originals = wrongSalt + distance(found, stored) === 1 ? [frame] : []
  const words = wordsOf(frame)
  for (let at = words.length - 1, first = 0, second = 1; at >= 0 && wrongSalt === 0; at--) {
    if (saltAt <= at * 4 && at * 4 < frameHeaderBytes) continue
    for (let bit = 1, word = words[at] ?? 0; bit !== 0; bit <<= 1) {
      const change = (word ^ bit) - word
      if (((found[0] + Math.imul(change, first)) | 0) !== stored[0]) continue
      if (((found[1] + Math.imul(change, second)) | 0) !== stored[1]) continue
      originals.push(Buffer.from(words.with(at, word ^ bit).buffer))
    }
    ;[first, second] = [second, (first + second) | 0]
  }
  return originals
}

class WalFile {
  private readonly handle: number
  private readonly length: number
  private readonly salt: Sums
  /** The checksum before the first frame. One of the two is right after a flip in the header. */
  private readonly seeds: readonly [Sums, Sums]
  private readonly isHeaderIntact: boolean
  private readonly window = Buffer.alloc(framesAtOnce * frameBytes)
  private firstInWindow = -Infinity

  constructor(handle: number, header: Buffer) {
    this.handle = handle
    this.length = Math.floor((fs.fstatSync(handle).size - headerBytes) / frameBytes)
    this.seeds = [pairAt(header, 24), checksum(header.subarray(0, 24), [0, 0])]
    this.isHeaderIntact = distance(...this.seeds) === 0 && header.readUInt32BE(8) === pageBytes
    this.salt = this.isHeaderIntact ? pairAt(header, 16) : pairAt(this.read(1), saltAt)
  }

  scan(isSynced: boolean): Wal {
    const intact = this.chainFrom(0, this.seeds)
    if (!this.isHeaderIntact && commitsIn(intact) > 0) return { frames: committed(intact), damage: "bit" }
    return this.pastFlippedBit(intact) ?? (isSynced ? this.pastGap(intact) : undefined) ?? { frames: committed(intact) }
  }

  /** A power cut loses whole sectors. So one wrong bit is damage, even if commits are not synced. */
  private pastFlippedBit(intact: ReadonlyArray<Frame>): Wal | undefined {
    const index = intact.length
    const [bytes, seed] = [Buffer.from(this.read(index)), this.seedOf(index)]
    const later = committed(this.chainFrom(index + 1, [pairAt(bytes, sumsAt), sumsOf(bytes, seed)]))
    if (later.length === 0) return undefined
    const originals = originalsOf(bytes, seed, this.salt)
      .map((original) => ({ ...frameOf(original, index), corrected: original.subarray(frameHeaderBytes) }))
    if (originals.length === 0 || (commitsIn(originals) === 0 && commitsIn(later) === 1)) return undefined
    if (originals.length === 1) return { frames: [...intact, ...originals, ...later], damage: "bit" }
    // The checksum is too weak to locate a high bit. That matters only if the bit may be in the number of a current page.
    const found = frameOf(bytes, index)
    const pages = [...new Set(originals.map(({ page }) => page))]
      .filter((page) => page > 0 && page <= (later.at(-1)?.pageCount ?? 0))
    const isCertain = pages.every((page) => page === found.page) ||
      pages.every((page) => later.some((frame) => frame.page === page))
    return { frames: [...intact, found, ...later], damage: isCertain ? "bit" : "frames" }
  }

  /** A synced commit is on disk before the next one begins. So only damage leaves two commits behind a gap. */
  private pastGap(intact: ReadonlyArray<Frame>): Wal | undefined {
    let frames = intact
    for (let index = intact.length + 1; index < this.length; index++) {
      const later = this.chainFrom(index, [this.seedOf(index)])
      if (commitsIn(later) >= 2) frames = [...frames, ...later]
      index += later.length
    }
    return frames === intact ? undefined : { frames: committed(frames), damage: "frames" }
  }

  /** The frames from `start` on whose checksums continue one of these. */
  private chainFrom(start: number, firstSeeds: ReadonlyArray<Sums>): ReadonlyArray<Frame> {
    const frames: Array<Frame> = []
    for (let index = start, seeds = firstSeeds; index < this.length; index++) {
      const bytes = this.read(index)
      const stored = pairAt(bytes, sumsAt)
      if (bytes.readUInt32BE(0) === 0 || distance(pairAt(bytes, saltAt), this.salt) > 0) break
      if (seeds.every((seed) => distance(sumsOf(bytes, seed), stored) > 0)) break
      frames.push(frameOf(bytes, index))
      seeds = [stored]
    }
    return frames
  }

  private seedOf(index: number): Sums {
    return index === 0 ? this.seeds[0] : pairAt(this.read(index - 1), sumsAt)
  }

  /** The result is valid until the next call. */
  private read(index: number): Buffer {
    if (index < this.firstInWindow || index >= this.firstInWindow + framesAtOnce) {
      this.firstInWindow = index
      readAt(this.handle, headerBytes + index * frameBytes, this.window)
    }
    const start = (index - this.firstInWindow) * frameBytes
    return this.window.subarray(start, start + frameBytes)
  }
}

/** A log that only holds disk space has this byte in place of its header. */
export const unusedWalByte = 0x52

/** `isSynced` says that each commit was synced. */
export const scanWal = (handle: number, isSynced: boolean): Wal => {
  const header = readAt(handle, 0, Buffer.alloc(headerBytes))
  const isUnused = header.filter((byte) => byte === unusedWalByte).length > headerBytes / 2
  return isUnused ? { frames: [] } : new WalFile(handle, header).scan(isSynced)
}

/** Returns undefined if the database has no write-ahead log. SQLite holds no lock on that file. */
export const openWal = (database: string): number | undefined => {
  try {
    return fs.openSync(`${database}-wal`, "r")
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined
    throw error
  }
}
