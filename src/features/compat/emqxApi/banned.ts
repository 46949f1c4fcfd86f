// EMQX's endpoints for bans.
import { Effect, Schema } from "effect"
import { Buffer } from "node:buffer"
import { banValue } from "../../../access/bans/Ban.ts"
import type { Work } from "../../../base/otp/inSlices.ts"
import { compileRegex, type Regex } from "../../../base/platform/regex/compileRegex.ts"
import { RegexRefused } from "../../../base/platform/regex/parseRegex.ts"
import { RegexSearch } from "../../../base/platform/regex/RegexSearch.ts"
import { catching } from "../../../base/std/errors.ts"
import type { Ban } from "../../../manage/bans/api.ts"
import { addBan, bansInForce, removeBan } from "../../../manage/bans/handlers.ts"
import { type Parts, runInSlices } from "../../../manage/server/NodeParts.ts"
import { badRequest, EmqxError, type EmqxRoutes, noContent, notFound, readBody } from "./EmqxRoute.ts"
import { pageAsked, pageOf } from "./pages.ts"
import { quoted, textParameter, timeOf } from "./parameters.ts"

type Needs = Parts<
  "auditLog" | "bans" | "builtIn" | "catchUp" | "clusteredNode" | "currentSettings" | "journal" | "scheduler"
>

const Time = Schema.Union([Schema.String, Schema.Finite])
const NewBan = Schema.Struct({
  as: Schema.String,
  who: Schema.String,
  by: Schema.optional(Schema.NullOr(Schema.String)),
  reason: Schema.optional(Schema.String),
  at: Schema.optional(Schema.NullOr(Time)),
  until: Schema.optional(Time)
})

/** EMQX has whole seconds here. */
const timeText = (at: number): string => new Date(Math.round(at / 1_000) * 1_000).toISOString().replace(".000Z", "Z")

const asEmqx = (ban: Ban) => ({
  as: emqxKindOf(ban),
  who: ban.value,
  ...ban.tenant !== undefined && { tenant: ban.tenant },
  by: ban.by,
  reason: ban.reason,
  at: timeText(ban.since),
  until: ban.until === null ? "infinity" : timeText(ban.until)
})

const kindOf = (as: string): Effect.Effect<Ban["kind"], EmqxError> => {
  const kind = banKinds.get(as)
  return kind === undefined
    ? badRequest(`as: expected ${[...banKinds.keys()].join(", ")}, not ${quoted(as)}.`)
    : Effect.succeed(kind)
}

const timeIn = (field: string, time: string | number): Effect.Effect<number, EmqxError> => {
  const at = timeOf(time, 1_000)
  return at !== undefined ? Effect.succeed(at) : badRequest(
    `${field}: expected seconds since 1970 or a time such as 2030-01-31T12:00:00Z, up to the year 9999, not ${
      quoted(time)
    }.`
  )
}

export const bannedRoutes = (node: Needs): EmqxRoutes => ({
  "/banned": {
    GET: Effect.fnUntraced(function* ({ query }) {
      const asked = yield* pageAsked(query)
      return pageOf(yield* filteredBans(node, query), asked, asEmqx)
    }),
    POST: Effect.fnUntraced(function* ({ request }) {
      const { as, at = null, by, reason = "", until = "infinity", who } = yield* readBody(request, NewBan)
      const kind = yield* kindOf(as)
      const since = at === null ? undefined : yield* timeIn("at", at)
      const end = until === "infinity" ? Infinity : yield* timeIn("until", until)
      const value = banValue(kind, who)
      const known = bansInForce(node).find((one) => one.kind === kind && one.value === value && !one.tenant)
      if (known !== undefined) {
        const message = `There is a ban of ${as} ${who} already.`
        // EMQX responds with 400 here, unlike for users.
        return yield* new EmqxError({ status: 400, code: "ALREADY_EXISTS", message })
      }
      return Response.json(
        asEmqx(yield* addBan(node, { kind, value: who, reason, since, until: end, by: by ?? undefined }))
      )
    })
  },
  "/banned/*/*": {
    DELETE: Effect.fnUntraced(function* ({ names: [as = "", who = ""], query }) {
      const kind = yield* kindOf(as)
      const tenant = yield* textParameter(query, "tenant")
      if (!(yield* removeBan(node, kind, who, tenant))) return yield* notFound(`There is no ban of ${as} ${who}.`)
      return noContent()
    })
  }
})

/** EMQX's names for the kinds of bans. */
const banKinds: ReadonlyMap<string, Ban["kind"]> = new Map([
  ["clientid", "client_id"],
  ["username", "user_name"],
  ["peerhost", "address"],
  ["peerhost_net", "address"]
])

const emqxKindOf = ({ kind, value }: Ban): string => {
  if (kind === "address") return value.includes("/") ? "peerhost_net" : "peerhost"
  return kind === "client_id" ? "clientid" : "username"
}

const like = "like_"
const filters = [...banKinds.keys()].flatMap((as) => [as, `${like}${as}`])

/**
 * Applies the filters of `GET /api/v5/banned`. The filters `like_…` are regular expressions, as in EMQX. An expression
 * takes time in proportion to the names, and the broker serves its clients meanwhile.
 */
const filteredBans = Effect.fnUntraced(function* (node: Parts<"bans" | "scheduler">, query: URLSearchParams) {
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

const regexOf = (pattern: string): Regex | RegexRefused =>
  catching(RegexRefused, () => compileRegex(Buffer.from(pattern).toString("latin1"), false))

/** The limit for one name, in steps of the search. A step of otp/inSlices.ts is about a hundred of these. */
const maxSteps = 5_000_000

/** Returns undefined if a name needs too many steps. */
function* matching(bans: ReadonlyArray<Ban>, as: string, regex: Regex): Work<ReadonlyArray<Ban> | undefined> {
  const found: Array<Ban> = []
  for (const ban of bans) {
    const budget = {
      left: maxSteps,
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
    yield 1 + Math.ceil((maxSteps - budget.left) / 100)
  }
  return found
}
