// Looks for damage that would hide rows, before SQLite opens a store and drops the evidence. SQLite's own check would read
// the whole file. This reads the write-ahead log, the indexes, and the tables that a start reads anyway.
// Invariant: every other row is looked up by a key from these, so a read notices if it is missing.
import { entryOf, formatOf, layouts, type TableLayout } from "./layout.ts"
import { Header, type Pages, Use } from "./pages/Pages.ts"
import { pageBytes } from "./pages/scanWal.ts"
import { isTreeSound, readSchema, type SchemaEntry } from "./pages/trees.ts"
import { applicationId, isOwnStatement, storeVersion } from "./schema.ts"

/** Offsets in the header, each with its highest value: the versions of the file and of the schema, and the encoding. */
const headerLimits = [[18, 2], [19, 2], [47, 4], [59, 1]] as const

/** Returns the name of the first damaged part. SQLite and `requireStore` refuse the files that this cannot read. */
export const findDamage = (pages: Pages): string | undefined => {
  const { count, header } = pages
  if (count > 0 && count * pageBytes < Header.end) return "header"
  const version = header.readUInt32BE(Header.userVersion)
  const isOurs = header.readUInt32BE(Header.applicationId) === applicationId && version <= storeVersion
  if (!isOurs || header.readUInt16BE(Header.pageSize) !== pageBytes) return undefined
  if (pages.walDamage !== undefined) return "write-ahead log"
  if (header.readUInt32BE(Header.pageCount) !== count) return "length of the file"
  if (headerLimits.some(([at, most]) => header.readUInt8(at) > most)) return "header"
  const schema = readSchema(pages)
  const format = formatOf(schema, version)
  if (format !== version || !isTreeSound(pages, 1)) return "schema"
  if (!["damaged", "time_checksum"].every((name) => isOwnStatement(entryOf(schema, name)?.sql ?? ""))) return "schema"
  if (!isFreeListSound(pages)) return "list of free pages"
  return layouts[format].find((table) => !isTableSound(pages, schema, table))?.name
}

const isTableSound = (pages: Pages, schema: ReadonlyArray<SchemaEntry>, layout: TableLayout): boolean => {
  const { hasRowids, index, key, name } = layout
  const [table, tree] = [entryOf(schema, name), entryOf(schema, index ?? name)]
  if (table === undefined || tree === undefined || !isOwnStatement(table.sql) || !isOwnStatement(tree.sql)) return false
  // The deliveries have the keys of these.
  if (name === "shared_message" || name === "message") return true
  return isTreeSound(pages, tree.root, hasRowids && index === undefined ? undefined : key)
}

/** A wrong number in this list would make SQLite overwrite a page that is in use. */
const isFreeListSound = (pages: Pages): boolean => {
  const seen = new Uint8Array(pages.count + 1)
  let missing = pages.header.readUInt32BE(Header.freePages)
  const claim = (page: number): boolean => {
    const isFree = seen[page] === 0 && pages.isUsedAs(page, Use.free)
    seen[page] = 1
    missing--
    return isFree
  }
  for (let trunk = pages.header.readUInt32BE(Header.firstFreePage); trunk > 0;) {
    const bytes = pages.read(trunk)
    const end = 8 + 4 * bytes.readUInt32BE(4)
    if (!claim(trunk) || end > pageBytes) return false
    for (let at = 8; at < end; at += 4) if (!claim(bytes.readUInt32BE(at))) return false
    trunk = bytes.readUInt32BE(0)
  }
  return missing === 0
}
