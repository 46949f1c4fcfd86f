// Carries out the commands of `emqttd ctl` that list clients, sessions, subscriptions, topics and retained messages.
// Each asks all workers of the node and prints one page.
import { Console, Effect } from "effect"
import type { Client, ClientsQuery } from "../../manage/clients/api.ts"
import type { Position } from "../../manage/pages.ts"
import type { ListedRetained, RetainedQuery } from "../../manage/retained/api.ts"
import type { ListedSubscription, SubscriptionsQuery } from "../../manage/subscriptions/api.ts"
import type { ListedSession, SessionsQuery } from "../../manage/sessions/api.ts"
import type { ListedTopic, Receiver, ReceiversQuery, TopicsQuery } from "../../manage/topics/api.ts"
import { ask, askThere, type NodeClient, type Target } from "./askNode.ts"
import { mergeLists, type WorkerPage } from "./mergeLists.ts"
import { print, tellMissing, type Told } from "./questions.ts"
import { aligned, bytesText, clientHeadings, clientRow, plain, timeText } from "./render.ts"

interface Table<Row> {
  /** The name of the entries in JSON, and for people. */
  readonly field: string
  readonly noun: string
  readonly headings: ReadonlyArray<string>
  readonly cells: (row: Row) => ReadonlyArray<string>
}

export const printPage = <Row extends { readonly node?: string | undefined }>(
  target: Target,
  page: Omit<WorkerPage<Row>, "missing"> & { readonly missing?: ReadonlyArray<object> | undefined },
  { cells, field, headings, noun }: Table<Row>
): Effect.Effect<void> => {
  const { missing, next = null, rows, total } = page
  const hasNodes = rows.some(({ node }) => node !== undefined)
  return Effect.andThen(
    print(target, { total, next, [field]: rows, ...(missing === undefined ? {} : { missing }) }, () => [
      ...aligned([
        hasNodes ? [...headings, "NODE"] : headings,
        ...rows.map((row) => hasNodes ? [...cells(row), plain(row.node ?? "")] : cells(row))
      ]),
      ...(total > rows.length ? [`${rows.length} of ${total} ${noun}`] : [])
    ]),
    next === null || target.json ? Effect.void : Console.log(`next page: --after ${next}`)
  )
}

/** `positionOf` has to agree with the order in which the node sorts the list. */
const list = <Row extends { readonly node?: string | undefined }, E>(
  target: Target,
  query: { readonly limit?: number | undefined; readonly order?: "asc" | "desc" | undefined },
  question: (node: NodeClient) => Effect.Effect<WorkerPage<Row>, E>,
  positionOf: (row: Row) => Position,
  table: Table<Row>,
  join?: (one: Row, other: Row) => Row
): Told =>
  Effect.gen(function* () {
    const { missing, there } = yield* askThere(target, question)
    yield* tellMissing(missing)
    const page = mergeLists(there.map(({ answer }) => answer), positionOf, query, join)
    yield* printPage(target, missing.length === 0 ? page : { ...page, missing }, table)
  })

const at = (name: string, key: string | number = name): Position => ({ key, name })

export const clientsList = (target: Target, query: ClientsQuery): Told =>
  list<Client, unknown>(
    target,
    query,
    (node) => Effect.map(node.clients.list({ query }), ({ clients, ...page }) => ({ ...page, rows: clients })),
    (client) =>
      at(
        client.client_id,
        query.sort === "owed" ? client.owed : query.sort === "connected_at" ? client.connected_at : undefined
      ),
    { field: "clients", noun: "connections", headings: clientHeadings, cells: clientRow }
  )

export const sessionsList = (target: Target, query: SessionsQuery): Told =>
  list<ListedSession, unknown>(
    target,
    query,
    (node) => Effect.map(node.sessions.list({ query }), ({ sessions, ...page }) => ({ ...page, rows: sessions })),
    (session) =>
      at(
        session.client_id,
        query.sort === "owed"
          ? session.owed
          : query.sort === "expires_at"
          ? session.expires_at ?? Number.MAX_SAFE_INTEGER
          : undefined
      ),
    {
      field: "sessions",
      noun: "sessions",
      headings: ["CLIENT ID", "USER", "CONNECTED", "EXPIRES", "SUBSCRIPTIONS", "PENDING"],
      cells: (session) => [
        plain(session.client_id),
        session.user_name === null ? "-" : plain(session.user_name),
        session.connected ? "yes" : "no",
        session.expires_at === null ? "-" : timeText(session.expires_at),
        String(session.subscriptions),
        String(session.owed)
      ]
    }
  )

export const subscriptionsList = (target: Target, query: SubscriptionsQuery): Told =>
  list<ListedSubscription, unknown>(
    target,
    query,
    (node) =>
      Effect.map(
        node.subscriptions.list({ query }),
        ({ subscriptions, ...page }) => ({ ...page, rows: subscriptions })
      ),
    ({ client_id, topic_filter }) =>
      at(`${client_id}\0${topic_filter}`, query.sort === "topic_filter" ? topic_filter : undefined),
    {
      field: "subscriptions",
      noun: "subscriptions",
      headings: ["CLIENT ID", "TOPIC FILTER", "QOS"],
      cells: ({ client_id, qos, topic_filter }) => [plain(client_id), plain(topic_filter), String(qos)]
    }
  )

export const topicsList = (target: Target, query: TopicsQuery): Told =>
  list<ListedTopic, unknown>(
    target,
    query,
    (node) => Effect.map(node.topics.list({ query }), ({ topics, ...page }) => ({ ...page, rows: topics })),
    // In a cursor, each worker adds its name to the filter. So this position has to sort after all such cursors,
    // whatever the name.
    ({ topic_filter }) => at(query.order === "desc" ? topic_filter : `${topic_filter}\0\uffff`),
    {
      field: "topics",
      noun: "topic filters",
      headings: ["TOPIC FILTER", "SUBSCRIBERS", "SHARED"],
      cells: (topic) => [plain(topic.topic_filter), String(topic.subscribers), String(topic.shared_subscribers)]
    },
    (one, other) => ({
      ...one,
      subscribers: one.subscribers + other.subscribers,
      shared_subscribers: one.shared_subscribers + other.shared_subscribers
    })
  )

export const topicsMatch = (target: Target, query: ReceiversQuery): Told =>
  list<Receiver, unknown>(
    target,
    query,
    (node) => Effect.map(node.topics.match({ query }), ({ receivers, ...page }) => ({ ...page, rows: receivers })),
    ({ client_id, group, topic_filter }) => at(`${client_id}\0${group === null ? "" : topic_filter}`),
    {
      field: "receivers",
      noun: "subscribers",
      headings: ["CLIENT ID", "CONNECTED", "TOPIC FILTER", "QOS", "GROUP"],
      cells: ({ client_id, connected, group, qos, topic_filter }) => [
        plain(client_id),
        connected ? "yes" : "no",
        plain(topic_filter),
        String(qos),
        group === null ? "-" : plain(group)
      ]
    }
  )

/** All workers have the same retained messages, so one of them answers. */
export const retainedList = (target: Target, query: RetainedQuery): Told =>
  Effect.gen(function* () {
    const { retained, ...page } = yield* ask(target, (node) => node.retained.list({ query }))
    yield* printPage<ListedRetained & { readonly node?: undefined }>(target, { ...page, rows: retained }, {
      field: "retained",
      noun: "messages",
      headings: ["TOPIC", "QOS", "SIZE", "SINCE", "EXPIRES", "PUBLISHER"],
      cells: (message) => [
        plain(message.topic),
        String(message.qos),
        bytesText(message.payload_bytes),
        timeText(message.received_at),
        message.expires_at === null ? "-" : timeText(message.expires_at),
        message.publisher === "" ? "-" : plain(message.publisher)
      ]
    })
  })
