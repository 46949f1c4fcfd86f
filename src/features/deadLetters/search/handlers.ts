// Searches the store of each member, and then each stream. A request takes these steps one after the other for about
// half a second, and its cursor names the step and the position in it. So any node can continue a search.
import { Effect, Option, Schema } from "effect"
import { Buffer } from "node:buffer"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { shownStream } from "../../../broker/stream/tenantStreamNames.ts"
import { tenantMountpoint, tenantNameOf } from "../../../config/tenantNames.ts"
import type { Missing } from "../../../manage/combining.ts"
import { Invalid } from "../../../manage/errors.ts"
import { type Scope, scopeOf } from "../../../manage/Scope.ts"
import type { Handlers } from "../../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import { askMembers } from "../../../manage/server/OtherNodes.ts"
import { nextPageCursor, openRange } from "../../../manage/streams/openRange.ts"
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { covers, intersection, overlaps } from "../../../mqtt/topicRelations.ts"
import { spanOf } from "../../../manage/spanOf.ts"
import type { FoundMessage, MessageSearchApi, SearchPage, SearchQuery } from "./api.ts"
import { searchStore, type StoreNeeds } from "./searchStore.ts"
import { addPage, emptyPage } from "./sumOfPages.ts"

type Needs =
  & StoreNeeds
  & Parts<"builtIn" | "clusteredNode" | "currentSettings" | "engine" | "log" | "requestLimits" | "streams" | "tenants">

/** One step of a search. Its `after` and the `next` of its page are positions within the step. */
type Step = SearchQuery & { readonly limit: number }

const path = "/api/v1/message-search"
const defaultLimit = 100
const requestMillis = 500
/** `parseTime` reads no later time in ms. */
const latestTime = 1e14 - 1

/** It has the time span, because an age such as 1h would move with each page. */
const Cursor = Schema.Struct({
  step: Schema.String,
  after: Schema.optional(Schema.String),
  since: Schema.optional(Schema.String),
  until: Schema.optional(Schema.String)
})
type Cursor = typeof Cursor.Type

const readCursor = (text: string) =>
  Schema.decodeUnknownOption(Cursor)(readRoundedJson(Buffer.from(text, "base64url").toString()))

const cursorText = (cursor: Cursor): string => Buffer.from(JSON.stringify(cursor)).toString("base64url")

const badCursor = () => new Invalid({ message: "after: expected the value of next in an earlier response" })

const firstCursor = Effect.fnUntraced(function* (node: Needs, query: SearchQuery): Effect.fn.Return<Cursor, Invalid> {
  const { since, until } = yield* spanOf(node, query)
  if (since > until) return yield* new Invalid({ message: "since is later than until" })
  const textOf = (time: number) =>
    Number.isFinite(time)
      ? new Date(Math.min(latestTime, Math.round(node.scheduler.clock.toSystemTime(time)))).toISOString()
      : undefined
  return { step: "", since: textOf(since), until: textOf(until) }
})

// --- queues and dead letters -----------------------------------------------------------------------------------------

const storedPlaces = ["stored queues", "dead letters"]

const searchHere = Effect.fnUntraced(function* (node: Needs, scope: Scope, step: Step) {
  const { after = "0-0", filter, limit, publisher } = step
  if (!/^\d{1,15}-\d{1,15}$/.test(after)) return yield* badCursor()
  if (node.engine === undefined) {
    return { ...emptyPage, not_searched: ["Queues and dead letters, because the node has no store."] }
  }
  const [session = 0, sequence = 0] = after.split("-").map(Number)
  const search = { ...yield* spanOf(node, step), scope, filter, publisher, limit, from: [session, sequence] as const }
  const { messages, next } = yield* searchStore(node, node.engine, search)
  return { ...emptyPage, messages, searched: next === null ? storedPlaces : [], next: next && next.join("-") }
})

const lacking = (what: string, missing: ReadonlyArray<Missing>): SearchPage => ({
  ...emptyPage,
  missing,
  not_searched: missing.map(({ node, reason }) => `${what} on the node ${node}: ${reason}.`)
})

const searchMember = Effect.fnUntraced(function* (node: Needs, scope: Scope, member: string, step: Step) {
  const without = (missing: ReadonlyArray<Missing>) => lacking("Queues and dead letters", missing)
  const others = node.clusteredNode?.otherNodes
  const ask = async () => {
    const fields = Object.entries({ ...step, local: true }).filter(([, value]) => value !== undefined)
    const query = new URLSearchParams(fields.map(([name, value]) => [name, String(value)]))
    const tenant = scope.isConfined ? scope.tenant : undefined
    const { missing, responses } = await askMembers<SearchPage>(others, [member], `${path}?${query}`, tenant)
    return responses[0]?.response ?? without(missing)
  }
  const page: SearchPage = yield* others === undefined || member === others.self
    ? Effect.catchTag(
      searchHere(node, scope, step),
      "Refused",
      ({ message }) => Effect.succeed(without([{ node: member, reason: message }]))
    )
    : Effect.promise(ask)
  return others === undefined ? page : { ...page, messages: page.messages.map((one) => ({ ...one, node: member })) }
})

// --- streams ---------------------------------------------------------------------------------------------------------

/** Returns the streams that may have matching messages, the filter for them, and what they do not keep. */
const streamsFor = ({ streams }: Parts<"streams">, scope: Scope, asked: string) => {
  const { isConfined, tenant } = scope
  const isNarrowed = tenant !== undefined && !isConfined
  const filter = isNarrowed ? intersection(asked, `${tenantMountpoint(tenantNameOf(tenant))}#`) : asked
  if (filter === undefined) return { filter: asked, names: [], notes: [noStream] }
  const whole = scope.topic(filter)
  const readable = streams.readableBy(isConfined ? tenant : undefined, whole)
  const found = readable.filter(({ filters }) => filters.some((one) => overlaps(one, whole)))
  const removed = isConfined ? [] : streams.all().filter(({ bytes, settings }) => settings === undefined && bytes > 0)
  const names = [...found, ...removed].map(({ name }) => shownStream(name))
  const ofTenants = isConfined
    ? []
    : streams.declared.filter(({ filters, isPerTenant, name }) =>
      isPerTenant && !names.includes(name) && filters.some((one) => overlaps(tenantMountpoint("+") + one, whole))
    )
  const isCovered = found.some(({ filters }) => filters.some((wide) => covers(wide, whole)))
  const notes = [
    ...isCovered ? [] : [found.length === 0 ? noStream : partOfStream],
    ...ofTenants.map(({ name }) => `The stream ${name}, which has a part for each tenant. Name a tenant to search it.`)
  ]
  return { filter, names, notes }
}

const noStream = "Delivered messages. No stream keeps these topics, so a delivered message leaves no trace."
const partOfStream = "Delivered messages on those topics of the filter that no stream keeps. They leave no trace."

const searchStream = Effect.fnUntraced(
  function* (node: Needs, scope: Scope, name: string, { after, filter, limit, publisher: wanted, since, until }: Step) {
    const { scheduler } = node
    const deadline = scheduler.refresh() + requestMillis
    const cursor = yield* openRange(node, name, { filter, since, until, cursor: after })
    const messages: Array<FoundMessage> = []
    const notes = new Set<string>()
    const maxAge = node.streams.find(name)?.settings?.maxAgeMillis ?? Infinity
    if (since === undefined ? maxAge < Infinity : Date.parse(since) < node.streams.parts.now() - maxAge) {
      notes.add(`Messages that the stream ${name} has deleted after ${formatDuration(maxAge)}.`)
    }
    for (;;) {
      const page = yield* cursor.next(limit - messages.length)
      for (const { payloadLength: payload_bytes, publisher: id, time: received_at, topic } of page.messages) {
        const { publisher } = scope.publisher(id)
        if (publisher !== (wanted ?? publisher)) continue
        messages.push({ place: "stream", topic, publisher, received_at, payload_bytes, stream: name })
      }
      for (const { reason } of page.losses) notes.add(`A gap in the stream ${name}, whose messages are ${reason}.`)
      if (!page.isAtEnd && messages.length < limit && scheduler.refresh() <= deadline) continue
      return addPage(lacking(`The stream ${name}`, page.missing), {
        ...emptyPage,
        messages,
        searched: page.isAtEnd ? [`stream ${name}`] : [],
        not_searched: [...notes],
        next: page.isAtEnd ? null : nextPageCursor(cursor)
      })
    }
  },
  Effect.scoped
)

// --- the whole search ------------------------------------------------------------------------------------------------

const inMemory = "Messages that wait only in memory: those with QoS 0, and those for a session that is not persistent."
const notMessages = "The refused results of message rules, and the dead letters of Kafka sources."

const searchAll = Effect.fnUntraced(function* (node: Needs, scope: Scope, query: Step) {
  const from = query.after === undefined
    ? yield* firstCursor(node, query)
    : Option.getOrUndefined(readCursor(query.after))
  if (from === undefined) return yield* badCursor()
  const others = node.clusteredNode?.otherNodes
  const members = (others === undefined ? [nodeName(node)] : [others.self, ...others.members()]).toSorted()
  const { filter, names, notes } = streamsFor(node, scope, query.filter)
  // The steps are sorted, so that a search goes on when a member or a stream has gone.
  const steps = [...members.map((name) => `node ${name}`), ...names.toSorted().map((name) => `stream ${name}`)]
  const deadline = node.scheduler.refresh() + requestMillis
  let sum: SearchPage = {
    ...emptyPage,
    not_searched: [...notes, inMemory, ...scope.tenant === undefined ? [notMessages] : []]
  }
  for (const [index, step] of steps.filter((one) => one >= from.step).entries()) {
    const name = step.slice(step.indexOf(" ") + 1)
    let after = step === from.step ? from.after : undefined
    for (let isFirst = index === 0;; isFirst = false) {
      const limit = query.limit - sum.messages.length
      if (limit === 0 || (!isFirst && node.scheduler.refresh() > deadline)) {
        return { ...sum, next: cursorText({ ...from, step, after }) }
      }
      const part = { ...query, since: from.since, until: from.until, limit, after }
      const isStream = step.startsWith("stream ")
      const page = isStream
        ? yield* searchStream(node, scope, name, { ...part, filter })
        : yield* searchMember(node, scope, name, part)
      const isPastStores = !isStream && name === members.at(-1) && page.next === null && node.engine !== undefined
      sum = addPage(sum, isStream ? page : { ...page, searched: isPastStores ? storedPlaces : [] })
      if (page.next === null) break
      after = page.next
    }
  }
  return sum
})

export const handlers: Handlers<typeof MessageSearchApi, Needs> = (node) => ({
  find: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    if (!validateTopicFilter(query.filter)) {
      return yield* new Invalid({ message: `filter: expected a topic filter, not ${JSON.stringify(query.filter)}` })
    }
    const step = { ...query, limit: query.limit ?? defaultLimit }
    return query.local === undefined ? yield* searchAll(node, scope, step) : yield* searchHere(node, scope, step)
  })
})
