// EMQX's endpoints for retained messages.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import type { Invalid, Refused } from "../../../manage/errors.ts"
import { withoutPayloads } from "../../../manage/Principal.ts"
import type { ListedRetained } from "../../../manage/retained/api.ts"
import {
  firstRetainedTopic,
  removeAllRetained,
  removeRetained,
  showRetained
} from "../../../manage/retained/handlers.ts"
import { type Parts, showsPayloads } from "../../../manage/server/NodeParts.ts"
import { hasWildcard, validateTopicFilter } from "../../../mqtt/Topic.ts"
import type { AskApi } from "./askApi.ts"
import { badRequest, EmqxError, type EmqxRoutes, noContent, notFound } from "./EmqxRoute.ts"
import { foundResponse, pageAsked, pageOfList } from "./pages.ts"
import { quoted, refuseParameters, textParameter } from "./parameters.ts"

const asEmqx = ({ publisher, qos, received_at, topic }: ListedRetained) => ({
  // Messages have no identifier in this broker. This one changes with the message of a topic.
  msgid: createHash("sha256").update(`${Math.round(received_at)} ${topic}`).digest("hex").slice(0, 32).toUpperCase(),
  topic,
  qos,
  publish_at: new Date(received_at).toISOString(),
  from_clientid: publisher,
  // The store does not keep it.
  from_username: ""
})

const checkFilter = (filter: string): Effect.Effect<string, EmqxError> =>
  validateTopicFilter(filter) ? Effect.succeed(filter) : badRequest(`topic: ${quoted(filter)} is no topic filter.`)

const orBadRequest = <A>(effect: Effect.Effect<A, Invalid | Refused>): Effect.Effect<A, EmqxError | Refused> =>
  Effect.mapError(effect, (error) => error._tag === "Invalid" ? badRequest(error.message) : error)

const noMessage = (topic: string): EmqxError => notFound(`There is no retained message for ${quoted(topic)}.`)

export const retainedRoutes = (
  node: Parts<
    | "auditLog"
    | "counters"
    | "currentSettings"
    | "journal"
    | "log"
    | "publish"
    | "retainer"
    | "rules"
    | "scheduler"
    | "topics"
  >,
  ask: AskApi
): EmqxRoutes => ({
  "/mqtt/retainer/messages": {
    GET: Effect.fnUntraced(function* ({ principal, query }) {
      const asked = yield* pageAsked(query)
      const filter = yield* checkFilter((yield* textParameter(query, "topic")) ?? "#")
      const found = yield* pageOfList<ListedRetained>(
        ask,
        principal,
        { name: "retained", filters: { filter } },
        asked
      )
      return foundResponse(found, asked, asEmqx)
    }),
    DELETE: Effect.fnUntraced(function* ({ query }) {
      yield* refuseParameters(query, [...query.keys()], "this request deletes all retained messages")
      yield* orBadRequest(removeAllRetained(node, { filter: "#" }, "any"))
      return noContent()
    })
  },
  "/mqtt/retainer/message/*": {
    // As in EMQX, a filter stands for the first message that it matches.
    GET: Effect.fnUntraced(function* ({ principal, names: [filter = ""] }) {
      if (!showsPayloads(node, principal.role)) {
        return yield* new EmqxError({ status: 403, code: "UNAUTHORIZED_ROLE", message: withoutPayloads })
      }
      const topic = yield* firstRetainedTopic(node, yield* checkFilter(filter))
      const message = topic === undefined ? undefined : showRetained(node, topic)
      if (message === undefined) return yield* noMessage(filter)
      const { payload, payload_encoding, truncated } = message
      const base64 = payload_encoding === "base64" ? payload : Buffer.from(payload).toString("base64")
      // EMQX leaves a long payload out, too.
      return Response.json({ ...asEmqx(message), payload: truncated ? undefined : base64 })
    }),
    DELETE: Effect.fnUntraced(function* ({ names: [filter = ""] }) {
      const isFound = hasWildcard(yield* checkFilter(filter))
        ? (yield* orBadRequest(removeAllRetained(node, { filter }, "any"))).matching > 0
        : yield* removeRetained(node, filter)
      return isFound ? noContent() : yield* noMessage(filter)
    })
  }
})
