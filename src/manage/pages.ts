// The format of all long lists in the management API, and the query parameters that they share. They use keyset
// pagination. A response has the entries of one page, the number of all entries that match, and `next`: the value of
// `after` for the next page. An entry that exists during all requests is on exactly one page, even if other entries
// come and go between requests.
import { Schema } from "effect"
import { readRoundedJson } from "../base/platform/json/readJson.ts"
import { naturally } from "../base/std/collections.ts"
import { missing } from "./combining.ts"

export const defaultLimit = 1_000
export const maximumLimit = 10_000

/** The query parameters of every list. `sort` and the filters differ. */
export const pageQuery = {
  /** The default is 1,000 and the maximum is 10,000. */
  limit: Schema.optional(Schema.FiniteFromString),
  /** The `next` value of the previous page. It is only valid with the same `sort` and `order`. */
  after: Schema.optional(Schema.String),
  order: Schema.optional(Schema.Literals(["asc", "desc"])),
  /** These select entries whose name begins with the text, or contains it. Capital letters matter. */
  prefix: Schema.optional(Schema.String),
  search: Schema.optional(Schema.String)
}

/** The descriptions of all lists end with this text. */
export const paging =
  "prefix and search find entries by their names. order is asc or desc. limit is 1,000 by default and at most 10,000. next in the response is the value of after for the next page."

/** The fields of every page beside its entries. */
export const pageFields = {
  /** The number of entries that match. */
  total: Schema.Int,
  /** Null on the last page. */
  next: Schema.optional(Schema.NullOr(Schema.String)),
  missing
}

/** Each row names its node if several nodes respond together. */
export const nodeField = { node: Schema.optional(Schema.String) }

/** With this parameter the operator narrows a list to a tenant, or names a client of a tenant. */
export const tenantQuery = { tenant: Schema.optional(Schema.String) }

/** For the operator, a row names the tenant beside the id. Without a tenant the field is missing. */
export const tenantOfRow = { tenant: Schema.optional(Schema.String) }

/** The query parameters of an export as CSV. */
export const csvQuery = {
  bom: Schema.optional(Schema.Literals(["true", "false"])),
  separator: Schema.optional(Schema.Literals(["comma", "semicolon"]))
}

export type PageRequest = Schema.Struct.Type<typeof pageQuery>

export interface Page<Row> {
  readonly total: number
  readonly next: string | null
  readonly rows: ReadonlyArray<Row>
  /** The position of each row, so that pages of several nodes can become one. */
  readonly positions: ReadonlyArray<Position>
}

/** The position of an entry in a sorted list. `name` decides between entries with the same key. */
export interface Position {
  readonly key: string | number
  readonly name: string
}

export const comparePositions = (one: Position, other: Position): number =>
  naturally(one.key, other.key) || naturally(one.name, other.name)

export const writeCursor = ({ key, name }: Position): string =>
  Buffer.from(JSON.stringify(key === name ? [name] : [name, key])).toString("base64url")

/** Returns undefined if the text is not a cursor. */
export const readCursor = (text: string): Position | undefined => {
  const read = readRoundedJson(Buffer.from(text, "base64url").toString())
  const [name, key = name]: ReadonlyArray<unknown> = Array.isArray(read) ? read : []
  return typeof name === "string" && (typeof key === "string" || typeof key === "number") ? { key, name } : undefined
}

export const withinLimit = (asked: number | undefined, otherwise = defaultLimit): number =>
  Math.max(0, Math.min(Math.floor(asked ?? otherwise), maximumLimit))

/** A node that asks for this type gets the page in lines. */
export const linesType = "application/vnd.emqttd.page"

/** The first line of a page in lines. Each further line has the cursor of a row, a space and the row. */
export interface PageHead {
  readonly field: string
  readonly total: number
  readonly next: string | null
  /** Further fields of the response. No list has any, but the field is part of the format between nodes. */
  readonly more: object
}
