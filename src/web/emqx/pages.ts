// The pages of EMQX's lists: `page` from 1 and `limit` in the request, `data` and `meta` in the response.
import { Effect } from "effect"
import type { EmqxError } from "./EmqxError.ts"
import { invalidParameter, textParameter } from "./parameters.ts"

export interface PageAsked {
  readonly page: number
  readonly limit: number
}

const defaultLimit = 100
const maximumLimit = 10_000
const maximumPage = 1_000_000

export const pageAsked = (query: URLSearchParams): Effect.Effect<PageAsked, EmqxError> =>
  Effect.gen(function* () {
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
