// Reads the pages of a database without SQLite, with the commits of its write-ahead log. It never writes. This process
// has no connection to the database meanwhile, because closing the file would release its locks.
import * as fs from "node:fs"
import { type Frame, openWal, pageBytes, readAt, scanWal, type Wal } from "./scanWal.ts"

/** Offsets in the first page. */
export const Header = {
  pageSize: 16,
  reservedBytes: 20,
  pageCount: 28,
  firstFreePage: 32,
  freePages: 36,
  largestRoot: 52,
  userVersion: 60,
  applicationId: 68,
  end: 100
} as const

/** The kinds of pages in the pointer map, which a database with `auto_vacuum` has. */
export const Use = { free: 2, child: 5 } as const
const mapEntryBytes = 5
/** SQLite leaves this page empty. */
const lockPage = 2 ** 30 / pageBytes + 1

export class Pages {
  readonly walDamage: Wal["damage"]
  readonly header: Buffer
  /** A fraction if the file ends within a page. */
  readonly count: number
  readonly hasMap: boolean
  /** The SQLite of macOS reserves some bytes at the end of each page. */
  usableBytes: number
  private readonly handle: number
  private readonly walHandle: number | undefined
  private readonly frames: ReadonlyMap<number, Frame>
  private readonly mapPages = new Map<number, Buffer>()

  constructor(handle: number, walHandle: number | undefined, isSynced: boolean) {
    this.handle = handle
    this.walHandle = walHandle
    const { damage, frames }: Wal = walHandle === undefined ? { frames: [] } : scanWal(walHandle, isSynced)
    this.walDamage = damage
    this.frames = new Map(frames.map((frame) => [frame.page, frame]))
    this.count = frames.at(-1)?.pageCount ?? fs.fstatSync(handle).size / pageBytes
    this.header = this.read(1)
    this.hasMap = this.header.readUInt32BE(Header.largestRoot) > 0
    this.usableBytes = pageBytes - this.header.readUInt8(Header.reservedBytes)
  }

  /** Whatever the file lacks reads as zeros. */
  read(page: number): Buffer {
    const bytes = Buffer.alloc(pageBytes)
    if (page < 1) return bytes
    const frame = this.frames.get(page)
    if (frame === undefined || this.walHandle === undefined) return readAt(this.handle, (page - 1) * pageBytes, bytes)
    return frame.corrected ?? readAt(this.walHandle, frame.position, bytes)
  }

  /** False if the pointer map contradicts. */
  isUsedAs(page: number, use: number, parent = 0): boolean {
    if (!this.hasMap) return true
    const first = page - (page - 2) % (Math.floor(this.usableBytes / mapEntryBytes) + 1)
    const mapPage = first === lockPage ? first + 1 : first
    if (page <= mapPage) return false
    let map = this.mapPages.get(mapPage)
    if (map === undefined) this.mapPages.set(mapPage, map = this.read(mapPage))
    const at = (page - mapPage - 1) * mapEntryBytes
    return map[at] === use && map.readUInt32BE(at + 1) === parent
  }

  /** The pages below one of a b-tree, according to the pointer map. */
  childrenOf(parent: number): ReadonlyArray<number> {
    const children: Array<number> = []
    for (let page = 3; this.hasMap && page < this.count + 1; page++) {
      if (this.isUsedAs(page, Use.child, parent)) children.push(page)
    }
    return children
  }
}

export const withPages = <A>(file: string, isSynced: boolean, work: (pages: Pages) => A): A => {
  const handle = fs.openSync(file, "r")
  let walHandle: number | undefined
  try {
    walHandle = openWal(file)
    return work(new Pages(handle, walHandle, isSynced))
  } finally {
    fs.closeSync(handle)
    if (walHandle !== undefined) fs.closeSync(walHandle)
  }
}
