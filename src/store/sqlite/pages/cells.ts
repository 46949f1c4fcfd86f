// Decodes one page of a b-tree of SQLite, and the records in its cells (sqlite.org/fileformat2.html). Any bytes may be
// passed. Damage gives a result that says so, and never an exception.
import { Header, type Pages } from "./Pages.ts"
import { pageBytes } from "./scanWal.ts"

/** A row of a table, an entry of an index, or the key between two children. */
export interface Cell {
  /** 0 in a leaf. */
  readonly child: number
  /** 0 in an index. */
  readonly rowid: number
  /** The record has `size` bytes, of which `local` stand here from `start` on. The rest is in overflow pages. */
  readonly bytes: Buffer
  readonly start: number
  readonly size: number
  readonly local: number
}

export interface TreePage {
  readonly cells: ReadonlyArray<Cell>
  /** Undefined in a leaf. */
  readonly lastChild: number | undefined
  /** True if cells and free space fill the page exactly. A wrong count, pointer or size breaks that. */
  readonly isSound: boolean
}

const varintEnd = (bytes: Buffer, start: number): number => {
  let at = start
  while ((bytes[at] ?? 0) > 127) at++
  return at + 1
}

const varintAt = (bytes: Buffer, start: number): number => {
  for (let at = start, value = 0;; at++) {
    const byte = bytes[at] ?? 0
    value = value * 128 + (byte & 127)
    if (byte < 128) return value
  }
}

const uint16At = (bytes: Buffer, at: number): number => (bytes[at] ?? 0) << 8 | (bytes[at + 1] ?? 0)
const uint32At = (bytes: Buffer, at: number): number => uint16At(bytes, at) * 0x1_0000 + uint16At(bytes, at + 2)

export const headerOf = (page: number): number => page === 1 ? Header.end : 0

/** For each offset at which a cell or a free block begins, its size. */
const sizes = new Uint16Array(pageBytes)

export const decodePage = (bytes: Buffer, header: number, hasRowids: boolean, usable: number): TreePage => {
  const isLeaf = bytes[header] === (hasRowids ? 13 : 10)
  const pointers = header + (isLeaf ? 8 : 12)
  const pointersEnd = pointers + 2 * uint16At(bytes, header + 3)
  if ((!isLeaf && bytes[header] !== (hasRowids ? 5 : 2)) || pointersEnd > usable) {
    return { cells: [], lastChild: undefined, isSound: false }
  }
  const maxLocal = hasRowids ? usable - 35 : Math.floor((usable - 12) * 64 / 255) - 23
  const minLocal = Math.floor((usable - 12) * 32 / 255) - 23
  const cells: Array<Cell> = []
  sizes.fill(0)
  for (let pointer = pointers; pointer < pointersEnd; pointer += 2) {
    const at = uint16At(bytes, pointer)
    let start = isLeaf ? at : at + 4
    let size = 0
    let rowid = 0
    if (isLeaf || !hasRowids) {
      size = varintAt(bytes, start)
      start = varintEnd(bytes, start)
    }
    if (hasRowids) {
      rowid = varintAt(bytes, start)
      start = varintEnd(bytes, start)
    }
    const rest = size <= maxLocal ? size : minLocal + (size - minLocal) % (usable - 4)
    const local = rest <= maxLocal ? rest : minLocal
    const end = start + local + (local < size ? 4 : 0)
    if (at < pointersEnd || end > usable) continue
    sizes[at] = Math.max(4, end - at)
    cells.push({ child: isLeaf ? 0 : uint32At(bytes, at), rowid, bytes, start, size, local })
  }
  const isSound = pointersEnd <= uint16At(bytes, header + 5) && isFilled(bytes, header, usable)
  return { cells, lastChild: isLeaf ? undefined : uint32At(bytes, header + 8), isSound }
}

/** `sizes` has the cells. */
const isFilled = (bytes: Buffer, header: number, usable: number): boolean => {
  let free = uint16At(bytes, header + 1)
  let cells = uint16At(bytes, header + 3)
  let at = uint16At(bytes, header + 5)
  let fragments = bytes[header + 7] ?? 0
  while (at < usable && fragments >= 0) {
    const size = at === free ? uint16At(bytes, at + 2) : sizes[at] ?? 0
    if (size === 0) fragments--
    else if (at === free) free = uint16At(bytes, at)
    else cells--
    at += size || 1
  }
  return at === usable && free === 0 && cells === 0 && fragments === 0
}

/** SQLite stores no longer record. */
const maxRecordBytes = 1e9

/** Returns a cell that has its whole record. */
export const withOverflow = (pages: Pages, cell: Cell): Cell => {
  const { local, size, start } = cell
  if (local === size || size > maxRecordBytes) return cell
  const bytes = Buffer.alloc(size)
  let at = cell.bytes.copy(bytes, 0, start, start + local)
  for (let next = uint32At(cell.bytes, start + local); at < size && next > 0;) {
    const page = pages.read(next)
    at += page.copy(bytes, at, 4, pages.usableBytes)
    next = uint32At(page, 0)
  }
  return { ...cell, bytes, start: 0, local: size }
}

/** A text is given as its bytes. */
export type Value = Buffer | number | null

const numberSizes = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0]
const sizeOf = (type: number): number => type >= 12 ? (type - 12) >>> 1 : numberSizes[type] ?? 0

const numberAt = (bytes: Buffer, at: number, type: number): number | null => {
  if (type === 8 || type === 9) return type - 8
  if (type === 7) return bytes.readDoubleBE(at)
  if (type === 6) return Number(bytes.readBigInt64BE(at))
  return type === 0 || type > 9 ? null : bytes.readIntBE(at, sizeOf(type))
}

/** Returns no values if their sizes do not add up. */
export const valuesOf = ({ bytes, local, start }: Cell): ReadonlyArray<Value> => {
  const values: Array<Value> = []
  const typesEnd = start + varintAt(bytes, start)
  let at = typesEnd
  for (let typeAt = varintEnd(bytes, start); typeAt < typesEnd; typeAt = varintEnd(bytes, typeAt)) {
    const type = varintAt(bytes, typeAt)
    const end = at + sizeOf(type)
    if (end > start + local) return []
    values.push(type >= 12 ? bytes.subarray(at, end) : numberAt(bytes, at, type))
    at = end
  }
  return at === start + local ? values : []
}

export type KeyType = "number" | "text"

/**
 * True if the record begins with a key of these types, above that of `previous`, which has passed this check. It runs
 * for each entry at a start, so it compares in place.
 */
export const followsInOrder = (cell: Cell, previous: Cell | undefined, key: ReadonlyArray<KeyType>): boolean => {
  const { bytes, local, start } = cell
  const other = previous ?? cell
  let isAbove = previous === undefined
  let typeAt = varintEnd(bytes, start)
  let at = start + varintAt(bytes, start)
  let otherTypeAt = varintEnd(other.bytes, other.start)
  let otherAt = other.start + varintAt(other.bytes, other.start)
  for (let column = 0; column < key.length; column++) {
    const type = varintAt(bytes, typeAt)
    const otherType = varintAt(other.bytes, otherTypeAt)
    const size = sizeOf(type)
    if (at + size > start + local) return false
    let order = 0
    if (key[column] === "number") {
      // The first number is that of a session, and reads begin at 1.
      const value = numberAt(bytes, at, type)
      if (value === null || (column === 0 && value < 1)) return false
      order = value - (numberAt(other.bytes, otherAt, otherType) ?? 0)
    } else {
      if (type < 13 || type % 2 === 0) return false
      const common = isAbove ? 0 : Math.min(size, sizeOf(otherType))
      let same = 0
      while (same < common && bytes[at + same] === other.bytes[otherAt + same]) same++
      order = same < common ? (bytes[at + same] ?? 0) - (other.bytes[otherAt + same] ?? 0) : type - otherType
    }
    if (!isAbove && order < 0) return false
    isAbove ||= order > 0
    at += size
    otherAt += sizeOf(otherType)
    typeAt = varintEnd(bytes, typeAt)
    otherTypeAt = varintEnd(other.bytes, otherTypeAt)
  }
  return isAbove
}
