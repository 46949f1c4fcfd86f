// The pages of EMQX's lists: `page` from 1 and `limit` in the request, `data` and `meta` in the answer.
import { Effect } from "effect"
import { EmqxFault } from "./EmqxFault.ts"

export interface PageAsked {
  readonly page: number
  readonly limit: number
}

const defaultLimit = 100
const maximumLimit = 10_000
const maximumPage = 1_000_000

export const pageAsked = (query: URLSearchParams): Effect.Effect<PageAsked, EmqxFault> => {
  const page = wholeNumber(query.get("page"), 1)
  const limit = wholeNumber(query.get("limit"), defaultLimit)
  return page >= 1 && page <= maximumPage && limit >= 1 && limit <= maximumLimit
    ? Effect.succeed({ page, limit })
    : Effect.fail(
      new EmqxFault({
        status: 400,
        code: "INVALID_PARAMETER",
        message: `page has to be a number from 1 to ${maximumPage}, and limit one from 1 to ${maximumLimit}.`
      })
    )
}

const wholeNumber = (text: string | null, otherwise: number): number =>
  text === null ? otherwise : /^\d{1,9}$/.test(text) ? Number(text) : 0

/** `count` is the number of all entries that match. */
export const pageAnswer = (
  data: ReadonlyArray<unknown>,
  { limit, page }: PageAsked,
  count: number,
  headers: Readonly<Record<string, string>> = {}
): Response => Response.json({ data, meta: { page, limit, count, hasnext: page * limit < count } }, { headers })

/** Cuts the page out of a complete list. */
export const pageOf = (all: ReadonlyArray<unknown>, asked: PageAsked): Response =>
  pageAnswer(all.slice((asked.page - 1) * asked.limit, asked.page * asked.limit), asked, all.length)
