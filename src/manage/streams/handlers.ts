// Lists and clears streams, and responds with their messages.
// Long responses are written here, because the schemas of the API would encode them at once and hold the event loop.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { sum, sumOf } from "../../base/std/collections.ts"
import { clockStepMillis, keptAt, messagesIn, type Span } from "../../broker/stream/log/StreamLog.ts"
import { shownStream } from "../../broker/stream/tenantStreamNames.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { Invalid, refuse } from "../errors.ts"
import { withinLimit } from "../pages.ts"
import { deletionOf } from "../preview/asOf.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { reservedTopics } from "../reservedTopics.ts"
import { ownScope } from "../Scope.ts"
import { bytesResponse } from "../server/bytesResponse.ts"
import { changedNothing, type Handlers, logChange } from "../server/Handlers.ts"
import { nodeName, type Parts, runInSlices } from "../server/NodeParts.ts"
import type { MessagesPage, MessagesQuery, StreamsApi } from "./api.ts"
import { exportRange } from "./exportRange.ts"
import { listStreams } from "./listStreams.ts"
import { findStream, nextPageCursor, openRange, ownMountpoint } from "./openRange.ts"
import { reduceRange } from "./reduceRange.ts"
import { writeMessages } from "./writeMessages.ts"

type Needs = Parts<
  "auditLog" | "currentSettings" | "log" | "requestLimits" | "rules" | "scheduler" | "services" | "streams" | "tenants"
>

export const handlers: Handlers<typeof StreamsApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* ({ query: { covering } }) {
    const { tenant } = yield* CurrentPrincipal
    const streams = yield* runInSlices(node, () => listStreams(node.services.streams, nodeName(node), tenant))
    if (covering === undefined) return { streams }
    if (!validateTopicFilter(covering)) return yield* new Invalid({ message: "covering: expected a topic filter" })
    const keepers = node.services.streams.covering((yield* ownMountpoint) + covering, tenant)
      .map(({ name }) => shownStream(name))
    return { streams: streams.filter(({ name }) => keepers.includes(name)) }
  }),
  messages: ({ params: { name }, query }) => Effect.scoped(readPage(node, name, query)),
  export: ({ headers, params: { name }, query }) => exportRange(node, name, query, headers["emqttd-gaps"] === "append"),
  chart: Effect.fnUntraced(function* ({ params: { name }, query }) {
    return jsonResponse(Buffer.from(JSON.stringify(yield* reduceRange(node, name, query))))
  }, Effect.scoped),
  clear: Effect.fnUntraced(function* ({ params: { name }, query }) {
    const stream = yield* findStream(node, name)
    if (stream.settings?.filters.some(reservedTopics(node, yield* ownScope, "publish"))) {
      return yield* refuse("the stream keeps topics that the operator has reserved, so only the operator may clear it")
    }
    const { streams } = node
    const { isDryRun, mark, preview } = yield* deletionOf(node, query, [streams.parts.now(), streams.parts.steadyNow()])
    const [time = Infinity, steadyTime = Infinity] = mark
    // The system clock is exact to the message. The broker's clock covers the messages from before a step back.
    const isOld = (span: Span) => span.lastTime <= time || keptAt(span) <= steadyTime - clockStepMillis
    const previewFor = (count: number) =>
      preview({ effect: "deletes", of: "history_messages", count, detail: `of stream ${stream.shownName}` })
    if (isDryRun) {
      const parts = [stream, ...streams.ofTenants.partsOf(stream.name)]
      // A segment is deleted as a whole, so later messages must begin a new one.
      if (query.as_of === undefined) { for (const part of parts) part.freeHead() }
      const counts = parts.flatMap(({ logs }) => [...logs.values()]).flatMap(({ head, headSpan, segments }) => [
        sumOf(segments.filter(isOld), messagesIn),
        isOld(headSpan) ? head.count : 0
      ])
      return yield* Effect.as(changedNothing, { deleted: 0, preview: previewFor(sum(counts)) })
    }
    const deleted = yield* Effect.mapError(
      streams.clear(stream.name, isOld),
      ({ message }) => refuse(`the store has not deleted all messages: ${message}`)
    )
    yield* logChange(node, "stream cleared by the administrator", { ...stream.fields, messages: deleted })
    return { deleted, preview: previewFor(deleted) }
  })
})

const jsonResponse = (bytes: Uint8Array) =>
  HttpServerResponse.raw(bytesResponse(bytes, { headers: { "content-type": "application/json" } }))

const readPage = Effect.fnUntraced(
  function* (
    node: Parts<
      "currentSettings" | "log" | "requestLimits" | "rules" | "scheduler" | "services" | "streams" | "tenants"
    >,
    name: string,
    query: MessagesQuery
  ) {
    const cursor = yield* openRange(node, name, query)
    const { isAtEnd, losses, messages, missing } = yield* cursor.next(Math.max(1, withinLimit(query.limit)))
    const head: Omit<MessagesPage, "messages"> = {
      next: isAtEnd ? null : nextPageCursor(cursor),
      cursor: cursor.position.toString(),
      lost: losses,
      missing
    }
    const formats = { formats: node.services.publish.hooks, mountpoint: yield* ownMountpoint }
    const parts = yield* runInSlices(
      node,
      () => writeMessages(messages, formats, (message, index) => (index === 0 ? "" : ",") + JSON.stringify(message))
    )
    const start = Buffer.from(`${JSON.stringify(head).slice(0, -1)},"messages":[`)
    return jsonResponse(Buffer.concat([start, ...parts, Buffer.from("]}")]))
  }
)
