// EMQX's endpoints for bans.
import { Effect, Schema } from "effect"
import { banValue } from "../../access/bans/Ban.ts"
import type { Ban } from "../../manage/bans/api.ts"
import { addBan, bansInForce, removeBan } from "../../manage/bans/handlers.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { banKinds, emqxKindOf, filteredBans } from "./banFilter.ts"
import { badRequest, EmqxError, notFound } from "./EmqxError.ts"
import { type EmqxRoute, noContent, readBody } from "./EmqxRoute.ts"
import { pageAsked, pageOf } from "./pages.ts"
import { quoted, timeOf } from "./parameters.ts"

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

export const bannedRoutes = (node: ManagedNode): ReadonlyArray<EmqxRoute> => [
  {
    path: "/banned",
    methods: {
      GET: ({ query }) =>
        Effect.flatMap(
          pageAsked(query),
          (asked) => Effect.map(filteredBans(node, query), (bans) => pageOf(bans, asked, asEmqx))
        ),
      POST: Effect.fnUntraced(function* ({ request }) {
        const { as, at = null, by, reason = "", until = "infinity", who } = yield* readBody(request, NewBan)
        const kind = yield* kindOf(as)
        const since = at === null ? undefined : yield* timeIn("at", at)
        const end = until === "infinity" ? Infinity : yield* timeIn("until", until)
        const value = banValue(kind, who)
        const known = bansInForce(node).find((one) => one.kind === kind && one.value === value)
        if (known !== undefined) {
          const message = `There is a ban of ${as} ${who} already.`
          // EMQX responds with 400 here, unlike for users.
          return yield* new EmqxError({ status: 400, code: "ALREADY_EXISTS", message })
        }
        return Response.json(
          asEmqx(yield* addBan(node, { kind, value: who, reason, since, until: end, by: by ?? undefined }))
        )
      })
    }
  },
  {
    path: "/banned/*/*",
    methods: {
      DELETE: Effect.fnUntraced(function* ({ names: [as = "", who = ""] }) {
        const kind = yield* kindOf(as)
        if (!(yield* removeBan(node, kind, who))) return yield* notFound(`There is no ban of ${as} ${who}.`)
        return noContent()
      })
    }
  }
]
