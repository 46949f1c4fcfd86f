// EMQX's lists of subscriptions: of all clients, and of one.
import { Effect } from "effect"
import type { ClientDetails } from "../../../manage/clients/api.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import type { ListedSubscription } from "../../../manage/subscriptions/api.ts"
import { matches, parseSharedFilter, validateTopicFilter } from "../../../mqtt/Topic.ts"
import type { AskApi } from "./askApi.ts"
import { askAboutClient } from "./clients.ts"
import { badRequest, type EmqxRoutes } from "./EmqxRoute.ts"
import { nodeNames } from "./nodeNames.ts"
import { foundResponse, type ListSource, pageAsked, pageOfList } from "./pages.ts"
import { choiceParameter, invalidParameter, quoted, refuseParameters, textParameter } from "./parameters.ts"

/** The list of one client has no pages. */
const maxOfClient = 10_000

export const subscriptionsRoutes = (node: Parts<"clusteredNode" | "currentSettings">, ask: AskApi): EmqxRoutes => {
  const nameOf = nodeNames(node)
  const asEmqx = (one: ListedSubscription) => ({
    node: nameOf(one.node ?? nodeName(node)),
    topic: one.topic_filter,
    clientid: one.client_id,
    qos: one.qos,
    nl: Number(one.no_local),
    rap: Number(one.retain_as_published),
    rh: one.retain_handling
  })
  return {
    "/subscriptions": {
      GET: Effect.fnUntraced(function* ({ principal, query }) {
        const asked = yield* pageAsked(query)
        return foundResponse(yield* pageOfList(ask, principal, yield* sourceOf(query), asked), asked, asEmqx)
      })
    },
    "/clients/*/subscriptions": {
      GET: Effect.fnUntraced(function* ({ principal, names: [client_id = ""] }) {
        const { body: { session } } = yield* askAboutClient<ClientDetails>(ask, principal, "GET", client_id)
        const source = { name: "subscriptions", filters: { client_id } } as const
        const all = yield* pageOfList<ListedSubscription>(ask, principal, source, { page: 1, limit: maxOfClient })
        if (all.hasNext) {
          return yield* badRequest(`The client has over ${maxOfClient} subscriptions. /subscriptions has pages.`)
        }
        const rows = all.rows.map((one) => ({ ...asEmqx(one), durable: session.stored }))
        return Response.json(rows, { headers: all.missing })
      })
    }
  }
}

/** The filter without its `$share/GROUP/`. */
const innerFilter = ({ topic_filter }: ListedSubscription): string =>
  parseSharedFilter(topic_filter)?.filter ?? topic_filter

const sourceOf = Effect.fnUntraced(function* (query: URLSearchParams) {
  yield* refuseParameters(query, ["durable"], "/api/v1/sessions says which sessions are stored")
  const group = yield* textParameter(query, "share_group")
  const topic = yield* textParameter(query, "topic")
  const wide = yield* textParameter(query, "match_topic")
  if (wide !== undefined && (!validateTopicFilter(wide) || wide.startsWith("$share/"))) {
    return yield* invalidParameter(`match_topic: expected a topic filter without a group, not ${quoted(wide)}.`)
  }
  const isInGroup = group !== undefined && topic !== undefined
  return {
    name: "subscriptions",
    filters: {
      client_id: yield* textParameter(query, "clientid"),
      qos: yield* choiceParameter(query, "qos", ["0", "1", "2"]),
      node: yield* textParameter(query, "node"),
      group,
      [isInGroup ? "search" : "topic_filter"]: topic
    },
    // As in EMQX, match_topic is the filter, and the filter of a subscription stands for a topic.
    matches: wide === undefined && !isInGroup
      ? undefined
      : (one) => (!isInGroup || innerFilter(one) === topic) && (wide === undefined || matches(wide, innerFilter(one)))
  } satisfies ListSource<ListedSubscription>
})
