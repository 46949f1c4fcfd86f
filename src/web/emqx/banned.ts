// EMQX's endpoints for bans.
import { Effect, Schema } from "effect"
import { banValue } from "../../access/bans/Ban.ts"
import type { AdminNode } from "../../admin/AdminNode.ts"
import type { Ban } from "../../admin/bansApi.ts"
import { badRequest, EmqxFault, notFound } from "./EmqxFault.ts"
import { type EmqxRoute, noContent, readBody } from "./EmqxRoute.ts"
import { pageAsked, pageOf } from "./pages.ts"

const kinds: ReadonlyMap<string, Ban["kind"]> = new Map([
  ["clientid", "client_id"],
  ["username", "user_name"],
  ["peerhost", "address"],
  ["peerhost_net", "address"]
])

const Time = Schema.Union([Schema.String, Schema.Finite])
const NewBan = Schema.Struct({
  as: Schema.String,
  who: Schema.String,
  reason: Schema.optional(Schema.String),
  until: Schema.optional(Time)
})

/** EMQX has whole seconds here. */
const timeText = (at: number): string => new Date(Math.round(at / 1_000) * 1_000).toISOString().replace(".000Z", "Z")

const asEmqx = ({ by, kind, reason, since, until, value }: Ban) => ({
  as: kind === "client_id"
    ? "clientid"
    : kind === "user_name"
    ? "username"
    : value.includes("/")
    ? "peerhost_net"
    : "peerhost",
  who: value,
  by,
  reason,
  at: timeText(since),
  until: until === null ? "infinity" : timeText(until)
})

const kindOf = (as: string): Effect.Effect<Ban["kind"], EmqxFault> => {
  const kind = kinds.get(as)
  return kind === undefined
    ? badRequest(`as: expected ${[...kinds.keys()].join(", ")}, not ${JSON.stringify(as)}.`)
    : Effect.succeed(kind)
}

/** Returns null for a ban without end. EMQX takes RFC 3339 and seconds since 1970. */
const endOf = (until: string | number | undefined): Effect.Effect<number | null, EmqxFault> => {
  if (until === undefined || until === "infinity") return Effect.succeed(null)
  const at = typeof until === "number" ? until * 1_000 : Date.parse(until)
  return Number.isNaN(at)
    ? badRequest(`until: expected a time such as 2030-01-31T12:00:00Z, not ${JSON.stringify(until)}.`)
    : Effect.succeed(at)
}

export const bannedRoutes = (node: AdminNode): ReadonlyArray<EmqxRoute> => [
  {
    path: "/banned",
    methods: {
      GET: ({ query }) => Effect.map(pageAsked(query), (asked) => pageOf(node.bans().map(asEmqx), asked)),
      POST: ({ request }) =>
        Effect.gen(function* () {
          const { as, reason = "", until, who } = yield* readBody(request, NewBan)
          const kind = yield* kindOf(as)
          const end = yield* endOf(until)
          const value = banValue(kind, who)
          const known = node.bans().find((one) => one.kind === kind && one.value === value)
          if (known !== undefined) {
            const message = `There is a ban of ${as} ${who} already.`
            // EMQX answers 400 here, unlike for users.
            return yield* new EmqxFault({ status: 400, code: "ALREADY_EXISTS", message })
          }
          const milliseconds = end === null ? null : end - Date.now()
          return Response.json(asEmqx(yield* node.ban({ kind, value: who, reason, milliseconds })))
        })
    }
  },
  {
    path: "/banned/*/*",
    methods: {
      DELETE: ({ names: [as = "", who = ""] }) =>
        Effect.gen(function* () {
          const kind = yield* kindOf(as)
          if (!(yield* node.unban(kind, who))) return yield* notFound(`There is no ban of ${as} ${who}.`)
          return noContent()
        })
    }
  }
]
