// Gives the refused results of message rules and the dead letters of Kafka sources the form and the verbs of entries.
// They stay with their features, under the limits of these. They belong to no tenant, so only the operator has them.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { Invalid } from "../../manage/errors.ts"
import type { SetAside, SetAsideMessage } from "../../manage/feature/SetAside.ts"
import { payloadFields, shownPayload } from "../../manage/messages/messageFields.ts"
import { deletionOf, latestOf } from "../../manage/preview/asOf.ts"
import type { Scope } from "../../manage/Scope.ts"
import { changedNothing, commitChange } from "../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { matches, validateTopicFilter } from "../../mqtt/Topic.ts"
import type { DiscardQuery, ListedEntry, ReadQuery, ResendQuery, ShownLetter } from "./api.ts"
import { idOf } from "./Entry.ts"
import type { Span } from "../../manage/spanOf.ts"
import { noneStayed, orderNote } from "./texts.ts"

type Needs = Parts<"auditLog" | "currentSettings" | "extensions" | "journal" | "log" | "scheduler">

export interface SetAsideEntry {
  readonly list: SetAside
  readonly messages: ReadonlyArray<SetAsideMessage>
  readonly row: ListedEntry
}

const listsOf = ({ extensions }: Needs, scope: Scope): ReadonlyArray<SetAside> =>
  scope.includes(undefined) ? extensions.hooks.flatMap((hooks) => hooks.setAside?.() ?? []) : []

const idOfList = (node: Needs, { kind, name }: SetAside): string => idOf(nodeName(node), `${kind} ${name}`)

const entryOf = (node: Needs, list: SetAside): SetAsideEntry | undefined => {
  const [{ bytes, kind, name: receiver }, messages] = [list, list.messages()]
  const [first] = messages
  const fields = { id: idOfList(node, list), kind, receiver, user_name: null, reason: "refused" }
  return first &&
    { list, messages, row: { ...fields, messages: messages.length, bytes, since: first.at, kept_until: null } }
}

export const findSetAside = (node: Needs, scope: Scope, id: string): SetAsideEntry | undefined => {
  const list = listsOf(node, scope).find((one) => idOfList(node, one) === id)
  return list && entryOf(node, list)
}

/** Undefined stands for an entry that does not match. */
export function* setAsideRows(node: Needs, scope: Scope, span: Span): Iterable<ListedEntry | undefined> {
  const { clock } = node.scheduler
  const isInSpan = (time: number) => span.since <= time && time <= span.until
  for (const list of listsOf(node, scope)) {
    const entry = entryOf(node, list)
    yield entry?.messages.some(({ at }) => isInSpan(clock.fromSystemTime(at))) === true ? entry.row : undefined
  }
}

/** It names the first message of the next page. If that one has gone meanwhile, its time finds the place. */
const cursorOf = ({ at, id }: SetAsideMessage): string => `${Math.floor(at)}-${id}`

const select = Effect.fnUntraced(function* ({ messages: all }: SetAsideEntry, { after, filter, messages }: ReadQuery) {
  if (filter !== undefined && !validateTopicFilter(filter)) {
    return yield* new Invalid({ message: `filter: expected a topic filter, not ${JSON.stringify(filter)}` })
  }
  const [, time, first] = after === undefined ? ["", "0"] : /^(\d+)-(.+)$/.exec(after) ?? []
  if (time === undefined) {
    return yield* new Invalid({ message: "after: expected the value of next in an earlier response" })
  }
  const ids = messages === undefined ? undefined : new Set(messages.split(",").map((id) => id.trim()))
  const index = all.findIndex(({ id }) => id === first)
  return (index < 0 ? all.filter(({ at }) => at >= Number(time)) : all.slice(index))
    .filter(({ id, topic }) => ids?.has(id) !== false && (filter === undefined || matches(filter, topic)))
})

const shownLetter = (message: SetAsideMessage, isWhole: boolean): ShownLetter => {
  const [{ at, error, id, publisher, topic }, payload] = [message, Buffer.from(message.content())]
  return {
    id,
    qos: 1,
    retain: false,
    in_doubt: false,
    is_expired: false,
    error,
    topic,
    publisher,
    received_at: at,
    expires_at: null,
    payload_bytes: payload.length,
    ...isWhole ? { ...payloadFields(payload), truncated: false } : shownPayload(payload)
  }
}

/** A page ends with the message that reaches `pageBytes`. */
export const readSetAside = Effect.fnUntraced(
  function* (entry: SetAsideEntry, query: ReadQuery, page: { readonly limit: number; readonly pageBytes: number }) {
    const messages: Array<ShownLetter> = []
    let bytes = 0
    for (const message of yield* select(entry, query)) {
      const isFull = messages.length >= (query.limit ?? page.limit) || bytes >= page.pageBytes
      if (isFull) return { entry: entry.row, messages, next: cursorOf(message) }
      const shown = shownLetter(message, query.whole === "true")
      bytes += shown.payload_bytes
      messages.push(shown)
    }
    return { entry: entry.row, messages, next: null }
  }
)

const idsOf = (messages: ReadonlyArray<SetAsideMessage>): ReadonlySet<string> => new Set(messages.map(({ id }) => id))

const auditFields = ({ row: { id, reason, receiver } }: SetAsideEntry, { filter }: ReadQuery, messages: number) => ({
  id,
  receiver,
  reason,
  filter,
  messages
})

export const resendSetAside = Effect.fnUntraced(function* (node: Needs, entry: SetAsideEntry, query: ResendQuery) {
  const [{ list }, isDryRun, ids] = [entry, query.dry_run === "true", idsOf(yield* select(entry, query))]
  const resent = yield* list.retry(ids, isDryRun)
  yield* isDryRun || resent === 0
    ? changedNothing
    : commitChange(node, "dead letters resent", auditFields(entry, query, resent))
  const stayed = { ...noneStayed(), not_taken: ids.size - resent }
  return { dry_run: isDryRun, resent, stayed, is_busy: false, notes: resent === 0 ? [] : [orderNote], next: null }
})

export const discardSetAside = Effect.fnUntraced(function* (node: Needs, entry: SetAsideEntry, query: DiscardQuery) {
  const selected = yield* select(entry, query)
  const { isDryRun, mark: [until = Infinity], preview } = yield* deletionOf(node, query, latestOf(entry.messages))
  const ids = idsOf(selected.filter(({ at }) => at <= until))
  if (!isDryRun) entry.list.discard(ids)
  yield* isDryRun || ids.size === 0
    ? changedNothing
    : commitChange(node, "dead letters discarded", auditFields(entry, query, ids.size))
  return {
    dry_run: isDryRun,
    messages: ids.size,
    preview: preview({ effect: "deletes", of: "dead_letters", count: ids.size, detail: "" }),
    next: null
  }
})
