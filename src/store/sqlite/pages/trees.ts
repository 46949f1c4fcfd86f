// Walks the b-trees of a database: to check one, or to read all that is left of a damaged one.
import { withFlippedBit } from "../../log/checksums.ts"
import {
  type Cell,
  decodePage,
  followsInOrder,
  headerOf,
  type KeyType,
  type TreePage,
  type Value,
  valuesOf,
  withOverflow
} from "./cells.ts"
import { type Pages, Use } from "./Pages.ts"

/** SQLite has the same limit. */
const maxLevels = 20

/** True if every search finds its entry. A tree with rowids has no `key`, and its records are not read. */
export const isTreeSound = (pages: Pages, root: number, key?: ReadonlyArray<KeyType>): boolean => {
  let previous: Cell | undefined
  const isInOrder = (cell: Cell, isLeaf: boolean): boolean => {
    const before = previous
    previous = key === undefined ? cell : withOverflow(pages, cell)
    if (key !== undefined) return followsInOrder(previous, before, key)
    return cell.rowid >= (before?.rowid ?? 0) + (isLeaf ? 1 : 0)
  }
  const isSoundFrom = (page: number, level: number): boolean => {
    const { cells, isSound, lastChild } = decodePage(pages.read(page), headerOf(page), !key, pages.usableBytes)
    if (!isSound || level > maxLevels) return false
    if (lastChild === undefined) return cells.every((cell) => isInOrder(cell, true))
    const isChild = (child: number) => pages.isUsedAs(child, Use.child, page) && isSoundFrom(child, level + 1)
    return cells.every((cell) => isChild(cell.child) && isInOrder(cell, false)) && isChild(lastChild)
  }
  return isSoundFrom(root, 1)
}

/** Undoes a flipped bit in the header or the cell pointers. Of the sound pages, the one that hides no cell is right. */
const mendedPage = (pages: Pages, page: number, hasRowids: boolean): TreePage => {
  const [bytes, header] = [pages.read(page), headerOf(page)]
  let best = decodePage(bytes, header, hasRowids, pages.usableBytes)
  if (best.isSound) return best
  const end = header + 14 + 2 * best.cells.length
  for (let bit = 8 * header; bit < 8 * end; bit++) {
    const other = decodePage(Buffer.from(withFlippedBit(bytes, bit).buffer), header, hasRowids, pages.usableBytes)
    if (other.isSound && (!best.isSound || other.cells.length > best.cells.length)) best = other
  }
  return best
}

/** Passes each record to `take`, with its rowid. Returns the number of pages that may have had further records. */
export const readTree = (
  pages: Pages,
  root: number,
  hasRowids: boolean,
  take: (values: ReadonlyArray<Value>, rowid: number) => void
): number => {
  const seen = new Set<number>()
  const read = (page: number): number => {
    if (seen.size === seen.add(page).size) return 1
    const { cells, isSound, lastChild } = mendedPage(pages, page, hasRowids)
    if (lastChild === undefined || !hasRowids) {
      for (const cell of cells) take(valuesOf(withOverflow(pages, cell)), cell.rowid)
    }
    const named = lastChild === undefined ? [] : [...cells.map(({ child }) => child), lastChild]
    const isConfirmed = isSound && named.every((child) => pages.isUsedAs(child, Use.child, page))
    const mapped = isConfirmed || page > pages.count ? [] : pages.childrenOf(page)
    // If the pointer map has too few children, the damage is in the map.
    const children = mapped.length < named.length ? named : mapped
    const hasGap = !isSound && !(hasRowids && mapped.length > 0)
    return children.reduce((gaps, child) => gaps + read(child), Number(hasGap))
  }
  return read(root)
}

export interface SchemaEntry {
  readonly name: string
  readonly root: number
  /** Empty for the index of a UNIQUE constraint. */
  readonly sql: string
}

/** The tables and indexes. One whose root is impossible, or is also that of another one, is left out. */
export const readSchema = (pages: Pages): ReadonlyArray<SchemaEntry> => {
  const all: Array<SchemaEntry> = []
  readTree(pages, 1, true, ([, name, , root, sql]) => {
    all.push({ name: String(name), root: Number(root), sql: String(sql ?? "") })
  })
  // With a pointer map, the roots follow its first page.
  return all.filter(({ root }) =>
    (pages.hasMap ? root > 2 && root <= all.length + 2 : root > 1) &&
    all.filter((other) => other.root === root).length === 1
  )
}
