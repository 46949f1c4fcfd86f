// Lists, shows and cancels the delayed messages of this node.
import { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import type { DelayedMessage } from "../../broker/publish/delayed/DelayedMessage.ts"
import { clientKeyOf } from "../../config/sessionIds.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { matchesName } from "../../mqtt/topicRelations.ts"
import { asRefused, Invalid, refuse } from "../errors.ts"
import { decodedField } from "../messages/decodedField.ts"
import { shownPayload } from "../messages/messageFields.ts"
import { deletionOf } from "../preview/asOf.ts"
import { ownScope, type Scope, scopeOf } from "../Scope.ts"
import { changedNothing, commitChange, type Handlers, orNotFound } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import type { DelayedApi, DelayedFilter, ListedDelayed } from "./api.ts"

export const handlers: Handlers<
  typeof DelayedApi,
  Parts<"auditLog" | "builtIn" | "currentSettings" | "journal" | "log" | "scheduler" | "services">
> = (node) => {
  const { delayed } = node.services
  const find = Effect.fnUntraced(function* (id: string) {
    const [scope, found] = [yield* ownScope, delayed.get(id)]
    return yield* orNotFound(
      found !== undefined && scope.has(found.publisher) ? found : undefined,
      `no delayed message ${id}. It may have been published or cancelled already`
    )
  })
  return {
    list: Effect.fnUntraced(function* ({ query }) {
      const scope = yield* scopeOf(node, query)
      const matches = yield* matcherOf(scope, query)
      return yield* pageResponse(node, "delayed", query, () => ({
        entries: atMost(delayed.size, delayed.values()),
        nameOf: ({ id }) => id,
        searchedOf: ({ topic }) => scope.shownTopic(topic),
        keyOf: (one) => query.sort === "topic" ? scope.shownTopic(one.topic) : systemTime(node, one.dueAt),
        matches,
        rowOf: (one) => rowOf(node, scope, one)
      }))
    }),
    show: Effect.fnUntraced(function* ({ params: { id } }) {
      const found = yield* find(id)
      const content = yield* Effect.mapError(delayed.read(found), asRefused)
      const { message } = yield* orNotFound(content, `the store does not have the delayed message ${id}`)
      const decoded = decodedField(
        node.services.publish.hooks,
        message,
        node.scheduler.clock.toSystemTime(message.receivedAt)
      )
      return { ...rowOf(node, yield* ownScope, found), ...shownPayload(message.payload), ...decoded }
    }),
    cancel: Effect.fnUntraced(function* ({ params: { id } }) {
      const found = yield* find(id)
      if (!delayed.cancel(found)) return yield* refuse("the message is on its way to another node")
      yield* commitChange(node, "delayed message cancelled", { id, topic: found.topic })
    }),
    cancelAll: Effect.fnUntraced(function* ({ query: { as_of, dry_run, ...query } }) {
      if ((query.filter ?? query.publisher ?? query.user_name) === undefined) {
        return yield* new Invalid({ message: "name the messages with filter, publisher or user_name" })
      }
      const scope = yield* scopeOf(node, query)
      const matches = yield* matcherOf(scope, query)
      const { isDryRun, mark: [asOf = Infinity], preview } = yield* deletionOf(node, { as_of, dry_run }, [
        node.scheduler.refresh()
      ])
      const count = yield* runInSlices(
        node,
        () => cancelling(node, (one) => one.receivedAt <= asOf && matches(one), isDryRun)
      )
      const cancelled = isDryRun ? 0 : count
      yield* cancelled === 0
        ? changedNothing
        : commitChange(node, "delayed messages cancelled", { ...query, cancelled })
      return { cancelled, preview: preview({ effect: "deletes", of: "delayed_messages", count, detail: "" }) }
    })
  }
}

type Matcher = (one: DelayedMessage) => boolean

const matcherOf = (scope: Scope, { filter, publisher, user_name }: DelayedFilter): Effect.Effect<Matcher, Invalid> =>
  filter !== undefined && !validateTopicFilter(filter)
    ? new Invalid({ message: `filter: expected a topic filter, not ${JSON.stringify(filter)}` })
    : Effect.succeed((message) =>
      scope.has(message.publisher) &&
      (filter === undefined || matchesName(filter, scope.shownTopic(message.topic))) &&
      (publisher === undefined ||
        scope.idOf(publisher) === clientKeyOf(message.publisher)) &&
      (user_name === undefined || user_name === message.userName)
    )

/** The costs of one step (otp/inSlices.ts). */
const cost = { look: 1, cancel: 8 }

/** Returns the number of cancelled messages. */
function* cancelling({ services: { delayed } }: Parts<"services">, matches: Matcher, isDryRun: boolean): Work<number> {
  let cancelled = 0
  for (const one of atMost(delayed.size, delayed.values())) {
    const isCancelled = matches(one) && (isDryRun || delayed.cancel(one))
    if (isCancelled) cancelled++
    yield isCancelled ? cost.cancel : cost.look
  }
  return cancelled
}

const systemTime = ({ services }: Parts<"services">, at: number): number => services.scheduler.clock.toSystemTime(at)

const rowOf = (node: Parts<"services">, scope: Scope, message: DelayedMessage): ListedDelayed => ({
  id: message.id,
  topic: scope.shownTopic(message.topic),
  qos: message.qos,
  retain: message.retain,
  payload_bytes: message.payloadLength,
  ...scope.publisher(message.publisher),
  user_name: message.userName ?? null,
  received_at: systemTime(node, message.receivedAt),
  due_at: systemTime(node, message.dueAt)
})
