// Lists, shows, resends and discards the dead letters of this node.
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { hasExpired } from "../../broker/session/doubt/heldMessages.ts"
import { shownId } from "../../config/sessionIds.ts"
import { Invalid, NotFound } from "../../manage/errors.ts"
import { shownMessage } from "../../manage/messages/shownMessage.ts"
import { deletionOf } from "../../manage/preview/asOf.ts"
import { reservedTopics } from "../../manage/reservedTopics.ts"
import { ownScope, type Scope, scopeOf } from "../../manage/Scope.ts"
import { changedNothing, commitChange, type Handlers, orNotFound } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { pageResponse } from "../../manage/server/pageResponse.ts"
import type { Message } from "../../mqtt/Message.ts"
import { matches, validateTopicFilter } from "../../mqtt/Topic.ts"
import { messageOf } from "../../store/storedMessage.ts"
import type { DeadLettersApi, DiscardQuery, ListedEntry, ReadQuery, ResendQuery, ShownLetter } from "./api.ts"
import type { DeadLetters } from "./DeadLetters.ts"
import { DeadLettersService } from "./DeadLettersService.ts"
import { comparePlaces, endOf, type Entry, letterId, type Place, start } from "./Entry.ts"
import { resend } from "./resend.ts"
import { discardSetAside, findSetAside, readSetAside, resendSetAside, setAsideRows } from "./setAside.ts"
import { shownReceiver } from "./shownReceiver.ts"
import { type Span, spanOf } from "../../manage/spanOf.ts"
import { noneStayed, orderNote } from "./texts.ts"
import { exclusively, isDoubtful, type Letter, walk } from "./walk.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "currentSettings"
  | "extensions"
  | "journal"
  | "log"
  | "publish"
  | "rules"
  | "scheduler"
  | "sessions"
  | "topics"
>

/** An entry, as one request sees it. */
interface Found {
  readonly node: Needs
  readonly service: DeadLettersService["Service"]
  readonly entry: Entry
  readonly scope: Scope
}

const defaultLimit = 100
/** A page ends with the message that reaches this size. */
const pageBytes = 1024 * 1024
const pageSize = 1_024
const maxMillis = 700

export const handlers: Handlers<typeof DeadLettersApi, Needs> = (node) => {
  const current = Effect.suspend(() => {
    const service = node.extensions.get(DeadLettersService)
    return orNotFound(service, "this node has not loaded its dead letters")
  })
  const find = Effect.fnUntraced(
    function* (id: string): Effect.fn.Return<Found, NotFound, Effect.Services<typeof ownScope>> {
      const [service, scope] = [yield* current, yield* ownScope]
      const entry = service.letters.entries.get(id)
      if (entry !== undefined && scope.includes(entry.tenant)) return { node, service, entry, scope }
      return yield* new NotFound({
        message: `there are no dead letters ${id}. They may have been sent or discarded already`
      })
    }
  )
  const setAside = (id: string) => Effect.map(ownScope, (scope) => findSetAside(node, scope, id))
  return {
    list: Effect.fnUntraced(function* ({ query }) {
      const [{ letters }, scope] = [yield* current, yield* scopeOf(node, query)]
      const span = yield* spanOf(node, query)
      letters.dropExpired()
      const { sort = "since" } = query
      return yield* pageResponse(node, "dead_letters", query, () => ({
        entries: rowsOf(node, letters, scope, span),
        nameOf: ({ id }) => id,
        searchedOf: ({ receiver }) => receiver,
        keyOf: (row) => row[sort],
        matches: ({ reason, receiver }) =>
          receiver === (query.receiver ?? receiver) && reason === (query.reason?.replaceAll(" ", "_") ?? reason),
        rowOf: (row) => row
      }))
    }),
    messages: Effect.fnUntraced(function* ({ params: { id }, query }) {
      const aside = yield* setAside(id)
      if (aside !== undefined) return yield* readSetAside(aside, query, { limit: defaultLimit, pageBytes })
      return yield* read(yield* find(id), query)
    }),
    resend: Effect.fnUntraced(function* ({ params: { id }, query }) {
      const aside = yield* setAside(id)
      if (aside !== undefined) return yield* resendSetAside(node, aside, query)
      return yield* Effect.flatMap(find(id), (found) => exclusively(found.entry, sendAgain(found, query)))
    }),
    discard: Effect.fnUntraced(function* ({ params: { id }, query }) {
      const aside = yield* setAside(id)
      if (aside !== undefined) return yield* discardSetAside(node, aside, query)
      return yield* Effect.flatMap(find(id), (found) => exclusively(found.entry, discard(found, query)))
    })
  }
}

/** Undefined stands for an entry that does not match. */
function* rowsOf(node: Needs, letters: DeadLetters, scope: Scope, span: Span): Iterable<ListedEntry | undefined> {
  yield* setAsideRows(node, scope, span)
  for (const entry of [...letters.entries.values()]) {
    const isInSpan = entry.parts.some(({ at, lastAt }) => at <= span.until && span.since <= lastAt)
    yield isInSpan && scope.includes(entry.tenant) ? listed(letters, scope, entry) : undefined
  }
}

const listed = (letters: DeadLetters, scope: Scope, entry: Entry): ListedEntry => {
  const { toSystemTime } = letters.node.scheduler.clock
  const { addressee: { userName = null }, bytes, id, messages, reason, since, tenant } = entry
  return {
    id,
    ...shownReceiver(scope, entry.addressee, tenant),
    user_name: userName && (scope.isConfined ? scope.unqualified(userName) : userName) || null,
    reason,
    messages,
    bytes,
    since: toSystemTime(since),
    kept_until: toSystemTime(letters.expiryOf({ at: since }))
  }
}

// --- selections and cursors --------------------------------------------------------------------------------------------

/** A cursor has the end of its walk too. */
const rangeOf = Effect.fnUntraced(function* ({ entry }: Found, cursor: string | undefined) {
  if (cursor === undefined) return { after: start, until: entry.end }
  const numbers = /^[\da-z]{1,11}(-[\da-z]{1,11}){5}$/.test(cursor)
    ? cursor.split("-").map((one) => parseInt(one, 36))
    : []
  if (numbers.length === 0) {
    return yield* new Invalid({ message: "after: expected the value of next in an earlier response" })
  }
  return { after: placeIn(numbers), until: placeIn(numbers.slice(3)) }
})

const placeIn = ([at = 0, number = 0, sequence = 0]: ReadonlyArray<number>): Place => [at, number, sequence]

const cursorOf = (next: Place | null, until: Place): string | null =>
  next && [...next, ...until].map((one) => one.toString(36)).join("-")

/** Returns the message of each letter that the request selects. */
const selector = Effect.fnUntraced(
  function* ({ node, scope }: Found, { filter, messages }: ReadQuery, action: "publish" | "subscribe") {
    if (filter !== undefined && !validateTopicFilter(filter)) {
      return yield* new Invalid({ message: `filter: expected a topic filter, not ${JSON.stringify(filter)}` })
    }
    const ids = messages === undefined ? undefined : new Set(messages.split(",").map((id) => id.trim()))
    const isReserved = reservedTopics(node, scope, action)
    return (letter: Letter): Message | undefined => {
      if (ids?.has(letterId(letter)) === false) return undefined
      const message = messageOf(letter.stored, node.topics)
      const isMatch = filter === undefined || matches(filter, scope.shownTopic(message.topic))
      return isMatch && !isReserved(message.topic) ? message : undefined
    }
  }
)

// --- the verbs ---------------------------------------------------------------------------------------------------------

const read = Effect.fnUntraced(function* (found: Found, query: ReadQuery) {
  const { entry, node, scope, service: { letters } } = found
  const { filter, limit = defaultLimit, messages: ids, whole } = query
  const [select, range] = [yield* selector(found, query, "subscribe"), yield* rangeOf(found, query.after)]
  const shown = listed(letters, scope, entry)
  const messages: Array<ShownLetter> = []
  let bytes = 0
  const take = (page: ReadonlyArray<Letter>) => {
    for (const [index, letter] of page.entries()) {
      const message = select(letter)
      if (message === undefined) continue
      if (messages.length >= limit || bytes >= pageBytes) return index
      bytes += letter.stored.packet.length
      messages.push({
        id: letterId(letter),
        qos: letter.qos,
        retain: message.retain,
        in_doubt: isDoubtful(letter),
        is_expired: hasExpired(node, message),
        ...shownMessage(node, scope, message, whole === "true")
      })
    }
    return undefined
  }
  const next = yield* walk(letters, entry, {
    ...range,
    pageSize: (filter ?? ids) === undefined ? Math.ceil(limit) + 1 : pageSize,
    maxMillis,
    take: (page) => Effect.sync(() => take(page))
  })
  return { entry: shown, messages, next: cursorOf(next, range.until) }
})

const auditFields = ({ entry: { addressee, id, reason } }: Found, { filter }: ReadQuery, messages: number) => ({
  id,
  receiver: shownId(addressee.receiver),
  reason,
  filter,
  messages
})

const sendAgain = Effect.fnUntraced(function* (found: Found, query: ResendQuery) {
  const { entry, node, service } = found
  const isDryRun = query.dry_run === "true"
  const [select, range] = [yield* selector(found, query, "publish"), yield* rangeOf(found, query.after)]
  const result = { dry_run: isDryRun, resent: 0, stayed: noneStayed(), is_busy: false }
  const walking = walk(service.letters, entry, {
    ...range,
    pageSize,
    maxMillis,
    take: Effect.fnUntraced(function* (all, part) {
      const chosen = all.filter((letter) => select(letter) !== undefined)
      const acceptsDoubt = query.in_doubt === "true"
      const page = acceptsDoubt ? chosen : chosen.filter((letter) => !isDoubtful(letter))
      const outcomes = yield* resend(service, node, { page, part, isDryRun, acceptsDoubt })
      for (const letter of chosen) {
        const outcome = outcomes.get(letter) ?? "in_doubt"
        if (outcome === "busy") {
          result.is_busy = true
          return all.indexOf(letter)
        }
        if (outcome === "queued") result.resent++
        else result.stayed[outcome]++
      }
      return undefined
    })
  })
  const record = Effect.suspend(() =>
    isDryRun || result.resent === 0
      ? changedNothing
      : commitChange(node, "dead letters resent", auditFields(found, query, result.resent))
  )
  const next = yield* Effect.tap(Effect.tapError(walking, () => record), record)
  return { ...result, notes: result.resent === 0 ? [] : [orderNote], next: cursorOf(next, range.until) }
})

const discard = Effect.fnUntraced(function* (found: Found, query: DiscardQuery) {
  const { entry, node, scope, service: { letters } } = found
  const [select, range] = [yield* selector(found, query, "publish"), yield* rangeOf(found, query.after)]
  const { isDryRun, mark, preview } = yield* deletionOf(node, query, range.until)
  const until = mark.length === 0 ? range.until : placeIn(mark)
  // Whole parts go without being read. A tenant must not delete messages on reserved topics.
  const isAll = (query.filter ?? query.messages ?? query.after) === undefined && !scope.isConfined
  const whole = isAll ? entry.parts.filter((part) => comparePlaces(endOf(part), until) <= 0) : []
  const last = whole.at(-1)
  let count = sumOf(whole, ({ storedMessages }) => storedMessages)
  if (!isDryRun) letters.remove(whole)
  const walking = walk(letters, entry, {
    after: last === undefined ? range.after : endOf(last),
    until,
    pageSize,
    maxMillis,
    take: (page, part) =>
      Effect.sync(() => {
        const chosen = page.filter((letter) => select(letter) !== undefined)
        count += chosen.length
        if (!isDryRun) letters.delete(part, chosen)
        return undefined
      })
  })
  const record = Effect.suspend(() =>
    isDryRun || count === 0
      ? changedNothing
      : commitChange(node, "dead letters discarded", auditFields(found, query, count))
  )
  const next = yield* Effect.tap(Effect.tapError(walking, () => record), record)
  return {
    dry_run: isDryRun,
    messages: count,
    preview: preview({ effect: "deletes", of: "dead_letters", count, detail: "" }),
    next: cursorOf(next, until)
  }
})
