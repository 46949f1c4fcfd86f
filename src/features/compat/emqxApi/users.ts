// Implements EMQX's endpoints for the users of its built-in database. They use the built-in users of this broker.
import { Effect, Schema } from "effect"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { KeptUser } from "../../../manage/users/api.ts"
import { addUser, changeUser, findUser, listUsers, removeUser } from "../../../manage/users/handlers.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { callerIsTold } from "../../../metrics/generalAlerts.ts"
import { badRequest, type EmqxError, type EmqxRoutes, noContent, notFound, readBody } from "./EmqxRoute.ts"
import { type PageAsked, pageAsked, pageResponse } from "./pages.ts"
import { booleanParameter, textParameter } from "./parameters.ts"
import { type ImportedUser, NewUser, readImport } from "./readImport.ts"

type Needs = Parts<
  | "auditLog"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "journal"
  | "listeners"
  | "log"
  | "requestLimits"
  | "scheduler"
>

const path = "/authentication/password_based:built_in_database"

const UserChange = Schema.Struct({
  password: Schema.optional(Schema.String),
  is_superuser: Schema.optional(Schema.Boolean)
})

const asEmqx = ({ name, superuser }: KeptUser) => ({ user_id: name, is_superuser: superuser })

const noUser = (name: string): EmqxError => notFound(`There is no user ${name}.`)

export const usersRoutes = (node: Needs, log: EventLog): EmqxRoutes => {
  const shown = (name: string): Effect.Effect<Response, EmqxError> => {
    const user = findUser(node, name)
    return user === undefined ? Effect.fail(noUser(name)) : Effect.succeed(Response.json(asEmqx(user)))
  }
  return {
    [`${path}/users`]: {
      GET: ({ query }) => Effect.flatMap(pageAsked(query), (asked) => listed(node, asked, query)),
      POST: Effect.fnUntraced(function* ({ request }) {
        const { is_superuser: superuser = false, password, user_id: name } = yield* readBody(request, NewUser)
        yield* addUser(node, { name, password, superuser })
        return Response.json({ user_id: name, is_superuser: superuser }, { status: 201 })
      })
    },
    [`${path}/users/*`]: {
      GET: ({ names: [name = ""] }) => shown(name),
      PUT: Effect.fnUntraced(function* ({ names: [name = ""], request }) {
        const { is_superuser: superuser, password } = yield* readBody(request, UserChange)
        if (superuser === undefined && password === undefined) {
          return yield* badRequest("The body has neither password nor is_superuser.")
        }
        if (!(yield* changeUser(node, name, { password, superuser }))) return yield* noUser(name)
        return yield* shown(name)
      }),
      DELETE: ({ names: [name = ""] }) =>
        Effect.flatMap(removeUser(node, name), (found) => found ? Effect.sync(noContent) : noUser(name))
    },
    [`${path}/import_users`]: {
      POST: Effect.fnUntraced(function* (asked) {
        const rows = yield* readImport(asked)
        const counts = { total: rows.length, success: 0, override: 0, skipped: 0, failed: 0 }
        for (const row of rows) {
          // The HTTP client has gone. It will send the users again.
          if (asked.request.signal.aborted) break
          const outcome = yield* Effect.catch(imported(node, row), ({ message }) =>
            Effect.sync(() => {
              log.warning("user not imported", {
                user_name: row.user_id,
                reason: message,
                by: asked.principal.name
              }, callerIsTold)
              return "failed" as const
            }))
          counts[outcome]++
        }
        return Response.json(counts)
      })
    }
  }
}

/** A user that exists already gets the new password. */
const imported = Effect.fnUntraced(function* (node: Needs, row: ImportedUser) {
  const { is_superuser: superuser = false, password, user_id: name } = row
  if (findUser(node, name) === undefined) {
    return yield* Effect.as(addUser(node, { name, password, superuser }), "success" as const)
  }
  return (yield* changeUser(node, name, { password, superuser })) ? "override" : yield* noUser(name)
})

const usersAtATime = 1_000

const listed = Effect.fnUntraced(function* (node: Parts<"builtIn">, asked: PageAsked, query: URLSearchParams) {
  const from = (asked.page - 1) * asked.limit
  const like = (yield* textParameter(query, "like_user_id")) ?? ""
  const superuser = yield* booleanParameter(query, "is_superuser")
  if (like === "" && superuser === undefined) {
    const page = listUsers(node, "", asked.limit, from)
    return pageResponse(page.users.map(asEmqx), asked, page.total)
  }
  const found: Array<KeptUser> = []
  let count = 0
  for (let skip = 0;; skip += usersAtATime) {
    const some = listUsers(node, "", usersAtATime, skip).users
    for (const user of some) {
      if (!user.name.includes(like) || (superuser !== undefined && user.superuser !== superuser)) continue
      if (count >= from && found.length < asked.limit) found.push(user)
      count++
    }
    if (some.length < usersAtATime) return pageResponse(found.map(asEmqx), asked, count)
    yield* Effect.yieldNow
  }
})
