// `emqttd ctl topics`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { listFlags, namedArgument, onlyTenant } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, askForPage, inHelp, nodeClient, printPage } from "../ctl/subcommand.ts"
import { withinLimit, writeCursor } from "../pages.ts"
import { topicTreeCommand } from "../topicTree/ctl.ts"
import type { ListedTopic, TopicsQuery } from "./api.ts"

/** Adds up the rows that have the same filter. */
export const oneRowPerFilter = (routes: ReadonlyArray<ListedTopic>): ReadonlyArray<ListedTopic> =>
  [...Map.groupBy(routes, ({ topic_filter }) => topic_filter).values()].map((same) =>
    same.reduce((sum, one) => ({
      ...sum,
      subscribers: sum.subscribers + one.subscribers,
      shared_subscribers: sum.shared_subscribers + one.shared_subscribers
    }))
  )

/** The API lists a filter once for each worker that has it. So one page of filters may need several of its pages. */
const askFilters = Effect.fnUntraced(function* (query: TopicsQuery) {
  let page = yield* ask((api) => api.topics.list({ query }))
  if (!(yield* nodeClient).hasWorkers) return { ...page, rows: page.topics }
  const limit = withinLimit(query.limit)
  let filters = oneRowPerFilter(page.topics)
  // A filter is complete when the next one has begun.
  while (filters.length <= limit && typeof page.next === "string") {
    const after = page.next
    page = yield* ask((api) => api.topics.list({ query: { ...query, after } }))
    filters = oneRowPerFilter([...filters, ...page.topics])
  }
  const last = filters.length > limit ? filters[limit - 1]?.topic_filter : undefined
  // In a cursor each worker adds its name to the filter. This one comes after all of them.
  const name = query.order === "desc" ? last : last?.concat("\0\uffff")
  const next = name === undefined ? null : writeCursor({ key: name, name })
  return { total: page.total, next, rows: filters.slice(0, limit) }
})

const list = Command.make("list", { ...listFlags, tenant: onlyTenant }, (query) =>
  Effect.gen(function* () {
    yield* printPage(yield* askFilters(query), {
      field: "topics",
      noun: "topic filters",
      headings: ["TOPIC FILTER", "SUBSCRIBERS", "SHARED"],
      cells: (topic) => [plain(topic.topic_filter), String(topic.subscribers), String(topic.shared_subscribers)]
    })
  })).pipe(
    Command.withDescription("List the topic filters of all subscriptions with the number of their subscribers"),
    Command.withExamples([{ command: "emqttd ctl topics list --prefix home/" }])
  )

const match = Command.make("match", {
  topic: namedArgument("topic", "The topic name, without wildcards"),
  ...listFlags,
  tenant: onlyTenant
}, (query) =>
  askForPage((api) => api.topics.match({ query }), {
    field: "receivers",
    noun: "subscribers",
    tenantAfter: 1,
    headings: ["CLIENT ID", "CONNECTED", "TOPIC FILTER", "QOS", "GROUP"],
    cells: ({ client_id, connected, group, qos, topic_filter }) => [
      plain(client_id),
      connected ? "yes" : "no",
      plain(topic_filter),
      String(qos),
      plain(group ?? "-")
    ]
  })).pipe(
    Command.withDescription(
      "Show which clients get a message on a topic. --prefix and --search apply to the client ids."
    ),
    Command.withShortDescription("Show which clients get a message on a topic"),
    Command.withExamples([{ command: "emqttd ctl topics match home/kitchen/lamp" }])
  )

export const topicsCommand = Command.make("topics").pipe(
  Command.withDescription("List topics and topic filters, and find the subscribers of a topic"),
  Command.withSubcommands([list, match, topicTreeCommand]),
  inHelp("Messages", 1)
)
