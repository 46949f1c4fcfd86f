// The pages of EMQX's lists: `page` from 1 and `limit` in the request, `data` and `meta` in the response.
import { Effect } from "effect"
import type { Principal } from "../../../manage/Principal.ts"
import type { AskApi } from "./askApi.ts"
import { badRequest, type EmqxError } from "./EmqxRoute.ts"
import { invalidParameter, textParameter } from "./parameters.ts"

export interface PageAsked {
  readonly page: number
  readonly limit: number
}

const defaultLimit = 100
const maximumLimit = 10_000
const maximumPage = 1_000_000

export const pageAsked = Effect.fnUntraced(function* (query: URLSearchParams): Effect.fn.Return<PageAsked, EmqxError> {
  const page = wholeNumber(yield* textParameter(query, "page"), 1)
  const limit = wholeNumber(yield* textParameter(query, "limit"), defaultLimit)
  if (page >= 1 && page <= maximumPage && limit >= 1 && limit <= maximumLimit) return { page, limit }
  return yield* invalidParameter(
    `page has to be a number from 1 to ${maximumPage}, and limit one from 1 to ${maximumLimit}.`
  )
})

const wholeNumber = (text: string | undefined, otherwise: number): number =>
  text === undefined ? otherwise : /^\d{1,9}$/.test(text) ? Number(text) : 0

/** `count` is the number of all entries that match. */
export const pageResponse = (
  data: ReadonlyArray<unknown>,
  { limit, page }: PageAsked,
  count: number
): Response => Response.json({ data, meta: { page, limit, count, hasnext: page * limit < count } })

/** Cuts the page out of a complete list. */
export const pageOf = <A>(all: ReadonlyArray<A>, asked: PageAsked, shown: (one: A) => object): Response =>
  pageResponse(all.slice((asked.page - 1) * asked.limit, asked.page * asked.limit).map(shown), asked, all.length)

const maxLooked = 100_000
const rowsAtOnce = 5_000

export interface ListSource<Row> {
  /** The list is at /api/v1/NAME, and its response has the rows in the field NAME. */
  readonly name: "clients" | "sessions" | "subscriptions" | "retained" | "alerts"
  /** Replaces NAME in the path. */
  readonly path?: string
  /** The filters that /api/v1 applies. */
  readonly filters: Readonly<Record<string, string | undefined>>
  /** A further filter, which /api/v1 does not have. */
  readonly matches?: ((row: Row) => boolean) | undefined
}

interface FoundPage<Row> {
  readonly rows: ReadonlyArray<Row>
  /** Undefined if the rest of the list was not read. EMQX leaves the number out then, too. */
  readonly count: number | undefined
  readonly hasNext: boolean
  /** Headers that name the nodes that did not respond. */
  readonly missing: Readonly<Record<string, string>>
}

type ListResponse<Row> = Record<ListSource<Row>["name"], ReadonlyArray<Row>> & {
  readonly total: number
  readonly next?: string | null
}

/**
 * Makes a numbered page of EMQX out of a list of /api/v1, which has cursors. A request looks at a limited number of
 * entries. /api/v1 has no such limit.
 */
export const pageOfList = Effect.fnUntraced(
  function* <Row>(
    ask: AskApi,
    principal: Principal,
    { filters, matches, name, path = name }: ListSource<Row>,
    { limit, page }: PageAsked
  ) {
    const [from, to] = [(page - 1) * limit, page * limit]
    const tooFar = badRequest(
      `The page is not among the first ${maxLooked} entries. Add a filter, or use /api/v1/${path}, which has no limit.`
    )
    if (from > maxLooked) return yield* tooFar
    const search = new URLSearchParams()
    for (const [filter, value] of Object.entries(filters)) if (value !== undefined) search.set(filter, value)
    const rows: Array<Row> = []
    let missing = {}
    for (let found = 0, looked = 0; looked <= maxLooked + rowsAtOnce * 2;) {
      search.set("limit", String(matches === undefined ? Math.min(to - found, rowsAtOnce) : rowsAtOnce))
      const reply = yield* ask<ListResponse<Row>>(principal, "GET", `/${path}?${search}`)
      const { [name]: some, next, total } = reply.body
      missing = { ...missing, ...reply.missing }
      looked += some.length
      for (const row of matches === undefined ? some : some.filter(matches)) {
        if (found >= from && found < to) rows.push(row)
        found++
      }
      if (typeof next !== "string") return { rows, count: found, hasNext: found > to, missing }
      if (matches === undefined && found >= to) return { rows, count: total, hasNext: true, missing }
      if (found > to) return { rows, count: undefined, hasNext: true, missing }
      search.set("after", next)
    }
    return yield* tooFar
  }
)

export const foundResponse = <Row>(
  { count, hasNext, missing, rows }: FoundPage<Row>,
  { limit, page }: PageAsked,
  shown: (row: Row) => object
): Response =>
  Response.json({ data: rows.map(shown), meta: { page, limit, count, hasnext: hasNext } }, { headers: missing })
