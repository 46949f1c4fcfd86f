// Applies the filters of `GET /api/v5/banned`. The filters `like_…` are regular expressions, as in EMQX.
// An expression takes time in proportion to the names, and the broker serves its clients meanwhile.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { banValue } from "../../access/bans/Ban.ts"
import type { Ban } from "../../manage/bans/api.ts"
import { bansInForce } from "../../manage/bans/handlers.ts"
import { type ManagedNode, runInSlices } from "../../manage/server/ManagedNode.ts"
import type { Work } from "../../otp/inSlices.ts"
import { compileRegex, type Regex } from "../../platform/regex/compileRegex.ts"
import { RegexRefused } from "../../platform/regex/parseRegex.ts"
import { RegexSearch } from "../../platform/regex/RegexSearch.ts"
import { badRequest, type EmqxError } from "./EmqxError.ts"
import { quoted, textParameter } from "./parameters.ts"

/** EMQX's names for the kinds of bans. */
export const banKinds: ReadonlyMap<string, Ban["kind"]> = new Map([
  ["clientid", "client_id"],
  ["username", "user_name"],
  ["peerhost", "address"],
  ["peerhost_net", "address"]
])

export const emqxKindOf = ({ kind, value }: Ban): string => {
  if (kind === "address") return value.includes("/") ? "peerhost_net" : "peerhost"
  return kind === "client_id" ? "clientid" : "username"
}

const like = "like_"
const filters = [...banKinds.keys()].flatMap((as) => [as, `${like}${as}`])

export const filteredBans = (
  node: ManagedNode,
  query: URLSearchParams
): Effect.Effect<ReadonlyArray<Ban>, EmqxError> =>
  Effect.gen(function* () {
    const [filter, other] = filters.filter((name) => query.has(name))
    if (filter === undefined) return bansInForce(node)
    if (other !== undefined) return yield* badRequest(`A request can have ${filter} or ${other}, but not both.`)
    const text = (yield* textParameter(query, filter)) ?? ""
    const kind = banKinds.get(filter)
    if (kind !== undefined) {
      const value = banValue(kind, text)
      if (value === undefined && kind === "address") {
        return yield* badRequest(`${filter}: ${quoted(text)} is no address.`)
      }
      return bansInForce(node).filter((ban) => ban.kind === kind && ban.value === value)
    }
    const regex = regexOf(text)
    if (regex instanceof RegexRefused) return yield* badRequest(`${filter}: ${regex.message}.`)
    const found = yield* runInSlices(node, () => matching(bansInForce(node), filter.slice(like.length), regex))
    return found ?? (yield* badRequest(`${filter}: the expression needs too much work.`))
  })

const regexOf = (pattern: string): Regex | RegexRefused => {
  try {
    return compileRegex(Buffer.from(pattern).toString("latin1"), false)
  } catch (error) {
    if (error instanceof RegexRefused) return error
    throw error
  }
}

/** The limit for one name, in steps of the search. A step of otp/inSlices.ts is about a hundred of these. */
const mostSteps = 5_000_000

/** Returns undefined if a name needs too many steps. */
function* matching(bans: ReadonlyArray<Ban>, as: string, regex: Regex): Work<ReadonlyArray<Ban> | undefined> {
  const found: Array<Ban> = []
  for (const ban of bans) {
    const budget = {
      left: mostSteps,
      spend(steps: number) {
        if ((this.left -= steps) < 0) throw new RangeError("the search needs too many steps")
      }
    }
    try {
      if (emqxKindOf(ban) === as && new RegexSearch(regex, Buffer.from(ban.value), budget).next()) found.push(ban)
    } catch (error) {
      if (budget.left < 0) return undefined
      throw error
    }
    yield 1 + Math.ceil((mostSteps - budget.left) / 100)
  }
  return found
}
