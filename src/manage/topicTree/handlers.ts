// Responds from three trees: the counted messages, the retained ones, and those that streams keep. Each request makes
// the node count for a while.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { Buffer } from "node:buffer"
import type { Work } from "../../base/otp/inSlices.ts"
import type { RetainedNode } from "../../broker/retain/RetainedTree.ts"
import { type KeptTopic, type KeptValue, shortValueBytes } from "../../broker/stream/KeptTopics.ts"
import { clockStepMillis } from "../../broker/stream/log/StreamLog.ts"
import { upkeepFailed } from "../../metrics/generalAlerts.ts"
import type { Message } from "../../mqtt/Message.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { hasWildcard, splitLevels, validateTopicFilter } from "../../mqtt/Topic.ts"
import { NotFound } from "../errors.ts"
import { decodedField } from "../messages/decodedField.ts"
import { reservedTopics } from "../reservedTopics.ts"
import { ownScope, type Scope, tenantField } from "../Scope.ts"
import { type Handlers, maySeePayloads, orNotFound } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { atMost, makePage } from "../server/pageResponse.ts"
import { type Branch, maxBranches, type TopicTreeApi } from "./api.ts"
import { nearMiss } from "./nearMiss.ts"
import { previewOf } from "./previewOf.ts"
import { type Sample, sampleBytes, sampleOf, type TopicNode } from "./Traffic.ts"

/** A topic in all trees. The root has no topic. For a tenant, the root is its mount point. */
interface TopicEntry {
  readonly mountpoint: string
  readonly topic: string | undefined
  readonly counted: TopicNode | undefined
  readonly retained: RetainedNode | undefined
  readonly kept: KeptTopic | undefined
}

type ShownSample = Pick<Sample, "bytes" | "start"> & { readonly retain?: boolean }

/** The cost of one row of the response (otp/inSlices.ts). */
const costOfRow = 15

/** No browser may show a payload as a page of the broker. */
const download = {
  contentType: "application/octet-stream",
  headers: { "content-disposition": `attachment; filename="payload.bin"`, "x-content-type-options": "nosniff" }
}

const beyondAscii = /[^\0-\x7f]/

/** Upper case also turns "ß" into "SS". */
const folded = (text: string): string => text.normalize("NFD").replace(/[\u0300-\u036f]/g, "").toUpperCase()

/** A longer text is compared exactly, because normalizing can take quadratic time. */
const maxFoldedLength = 256

type Matcher = (entry: TopicEntry) => boolean

const containing = (search: string, isLoose: boolean): Matcher => {
  const wanted = isLoose && search.length <= maxFoldedLength ? folded(search) : ""
  // For ASCII a pattern is faster, because it makes no copy of the topic.
  const pattern = new RegExp(wanted.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i")
  return ({ topic = "" }) => {
    if (wanted === "" || topic.length > maxFoldedLength) return topic.includes(search)
    return beyondAscii.test(topic) ? folded(topic).includes(wanted) : pattern.test(topic)
  }
}

export const handlers: Handlers<
  typeof TopicTreeApi,
  Parts<"currentSettings" | "rules" | "scheduler" | "services" | "trafficWatch">
> = (
  node
) => {
  const { publish: { hooks }, retainer, scheduler, settings, streams } = node.services
  const watch = node.trafficWatch
  const timeOf = (at: number) => Math.round(scheduler.clock.toSystemTime(at))
  const idOf = ({ at, number }: Pick<Sample, "at" | "number">) => `${settings.node.name}:${Math.round(at)}:${number}`
  const retainedAt = ({ retained }: TopicEntry): Message | undefined =>
    retained !== undefined && (retained.expiresAt === 0 || retained.expiresAt > scheduler.now)
      ? retained.message
      : undefined

  const hides = (scope: Scope, topic: string) => reservedTopics(node, scope, "subscribe")(scope.topic(topic))

  /** The retained message may have come while nothing was counted. */
  const lastAt = (entry: TopicEntry, maxBytes?: number): Sample | undefined => {
    const last = entry.counted?.last
    const retained = retainedAt(entry)
    return retained === undefined || retained.receivedAt <= (last?.at ?? 0) ? last : sampleOf(retained, 0, maxBytes)
  }

  /** Returns undefined if the store cannot give the message. */
  const readKept = (topic: string, value: KeptValue) =>
    Effect.catch(
      streams.topics.read(topic, value),
      ({ message: reason }) =>
        Effect.sync(() =>
          void streams.parts.log.warning(
            "stream: cannot be read",
            { stream: value.of.stream.name, reason },
            upkeepFailed
          )
        )
    )

  const keptSample = Effect.fnUntraced(function* (topic: string, value: KeptValue) {
    const { at, offset: number, of: { stream } } = value
    const message = yield* readKept(topic, value)
    if (message === undefined) return undefined
    const { payload, publisher, qos, retain } = message
    const start = payload.toString("latin1", 0, sampleBytes)
    return { number, at, publisher, qos, retain, start, bytes: payload.length, stream: stream.name, payload }
  })

  /** The page decodes Sparkplug B itself, because it follows the births. */
  const isDecoded = (topic: string): boolean =>
    hooks.payloads?.formatOf(topic) !== undefined && sparkplugTopic(topic) === undefined

  const decodedOf = (
    topic: string,
    { bytes, retain = false, start }: ShownSample,
    whole?: () => Uint8Array | undefined
  ) => {
    if (!isDecoded(topic)) return {}
    const payload = start.length === bytes ? Buffer.from(start, "latin1") : whole?.()
    return payload === undefined ? {} : decodedField(hooks, { topic, payload, retain }, Infinity)
  }

  const childOf = ({ counted, kept, mountpoint, retained, topic }: TopicEntry, level: string): TopicEntry => ({
    mountpoint,
    topic: topic === undefined ? level : `${topic}/${level}`,
    counted: counted?.children?.get(level),
    retained: (topic === undefined && mountpoint === "" && level === "$SYS" ? retainer.systemRoot : retained)?.child(
      level
    ),
    kept: kept?.child(level)
  })

  const find = ({ mountpoint }: Scope, topic: string | undefined): TopicEntry => {
    const root = mountpoint.split("/").slice(0, -1).reduce<TopicEntry>(childOf, {
      mountpoint: "",
      topic: undefined,
      counted: watch.look().root,
      retained: retainer.root,
      kept: streams.topics.root
    })
    return (topic?.split("/") ?? []).reduce<TopicEntry>(childOf, { ...root, mountpoint, topic: undefined })
  }

  const isTopic = (entry: TopicEntry): boolean =>
    entry.kept?.values !== undefined || watch.current?.topics.has(entry.mountpoint + (entry.topic ?? "")) === true ||
    retainedAt(entry) !== undefined

  /** Yields undefined for a step that found nothing new. */
  function* childrenOf(entry: TopicEntry): Generator<TopicEntry | undefined, void> {
    const counted = entry.counted?.children
    for (const level of atMost(counted?.size ?? 0, counted?.keys() ?? [])) yield childOf(entry, level)
    const { kept, mountpoint, retained, topic } = entry
    for (
      const tree of topic === undefined && mountpoint === "" ? [kept, retained, retainer.systemRoot] : [kept, retained]
    ) {
      if (tree === undefined) continue
      for (const level of atMost(tree.childCount, tree.levels())) {
        const isListed = counted?.has(level) === true || (tree !== kept && kept?.child(level) !== undefined)
        yield isListed ? undefined : childOf(entry, level)
      }
    }
  }

  /** Finds the highest topics that contain the text. All topics below them also contain the text. */
  function* matchesBelow(entry: TopicEntry, matches: Matcher): Iterable<TopicEntry | undefined> {
    const path = [childrenOf(entry)]
    for (let level = path.at(-1); level !== undefined; level = path.at(-1)) {
      const next = level.next()
      if (next.done === true) {
        path.pop()
        continue
      }
      const child = next.value
      if (child !== undefined && childCountOf(child) > 0 && !matches(child)) path.push(childrenOf(child))
      yield child
    }
  }

  /** Finds the topics that match a filter. It visits only the branches that can match. */
  function* filteredBelow(root: TopicEntry, filter: string): Iterable<TopicEntry | undefined> {
    const levels = splitLevels(filter)
    const path: Array<Iterator<TopicEntry | undefined>> = [[root].values()]
    for (let level = path.at(-1); level !== undefined; level = path.at(-1)) {
      const { done, value: entry } = level.next()
      if (done === true) path.pop()
      if (done === true || entry === undefined) {
        yield undefined
        continue
      }
      const depth = path.length - 1
      // [MQTT-4.7.2-1]
      if (depth === 1 && entry.topic?.startsWith("$") && hasWildcard(levels[0] ?? "")) continue
      const wanted = levels[depth] ?? (filter.endsWith("#") ? "#" : undefined)
      yield (wanted === undefined || wanted === "#") && isTopic(entry) ? entry : undefined
      if (wanted !== undefined) path.push(hasWildcard(wanted) ? childrenOf(entry) : [childOf(entry, wanted)].values())
    }
  }

  /** No topic contains a wildcard, so a text with one is a filter. */
  const listing = (scope: Scope, parent: string | undefined, search: string, isLoose: boolean) => {
    if (search === "") return { entries: childrenOf(find(scope, parent)) }
    if (!hasWildcard(search)) {
      const matches = containing(search, isLoose)
      return { matches, entries: matchesBelow(find(scope, parent), matches) }
    }
    const entries = validateTopicFilter(search) ? filteredBelow(find(scope, undefined), search) : []
    return { prefix: parent === undefined ? "" : `${parent}/`, entries }
  }

  function* rowsOf(entries: ReadonlyArray<TopicEntry>, showsPayload: Matcher): Work<ReadonlyArray<Branch>> {
    const rows: Array<Branch> = []
    for (const entry of entries) {
      const topic = entry.mountpoint + (entry.topic ?? "")
      const seen = lastAt(entry, isDecoded(topic) ? sampleBytes : shortValueBytes)
      const last = keptAfter(entry, seen) ?? seen
      const at = Math.max(entry.counted?.lastAt ?? 0, entry.kept?.lastAt ?? 0, last?.at ?? 0)
      const count = childCountOf(entry)
      const isInSeveral = childCountsOf(entry).filter(Boolean).length > 1
      const compares = isInSeveral && count <= maxBranches
      const shown = (sample: ShownSample) => previewOf(sample, decodedOf(topic, sample).decoded?.json)
      const preview = last !== undefined && showsPayload(entry) ? shown(last) : null
      const retained = retainedAt(entry)
      const isOlder = retained !== undefined && last !== undefined && !isSampleOf(last, retained)
      rows.push({
        topic: entry.topic ?? "",
        children: compares ? [...childrenOf(entry)].filter(Boolean).length : count,
        children_exact: compares || !isInSeveral,
        messages_per_second: watch.rateOf(entry.counted),
        last_at: at === 0 ? null : timeOf(at),
        retained: retained !== undefined,
        preview,
        ...isOlder && preview !== null && { retained_preview: shown(sampleOf(retained, 0)) }
      })
      yield costOfRow + (compares ? 2 * count : 0) + (last?.start.length ?? 0) / 30
    }
    return rows
  }

  /** Returns undefined if the node does not have the whole payload of this value. */
  const payloadOf = (scope: Scope, topic: string, id: string): Uint8Array | undefined => {
    const entry = find(scope, topic)
    const { last, samples } = entry.counted ?? {}
    const retained = retainedAt(entry)
    if (last !== undefined && idOf(last) === id) {
      return (samples?.latest ?? (last.retain && retained?.receivedAt === last.at ? retained : undefined))?.payload
    }
    return retained !== undefined && idOf(sampleOf(retained, 0, 0)) === id ? retained.payload : undefined
  }

  return {
    branches: Effect.fnUntraced(function* ({ query: { loose, parent, search = "" } }) {
      const scope = yield* ownScope
      const withPayloads = yield* maySeePayloads(node)
      yield* runInSlices(node, () => watch.addKnownNames())
      const isCurrent = yield* streams.topics.refresh
      const { prefix, ...found } = listing(scope, parent, search, loose === "true")
      const { rows, total } = yield* runInSlices(node, () =>
        makePage({ limit: maxBranches, prefix }, {
          ...found,
          nameOf: ({ topic = "" }) => topic,
          rowOf: (child) => child
        }))
      const isHidden = reservedTopics(node, scope, "subscribe")
      const showsPayload: Matcher = ({ topic = "" }) => withPayloads && !isHidden(scope.topic(topic))
      const branches = yield* runInSlices(node, () => rowsOf(rows, showsPayload))
      const { tenant } = tenantField(scope.tenant)
      return HttpServerResponse.jsonUnsafe({
        total,
        branches,
        left_out: watch.look().memory.leftOut(tenant) + streams.topics.leftOut(tenant),
        ...(!isCurrent && { streams_unread: true })
      })
    }),
    values: Effect.fnUntraced(function* ({ query: { topic } }) {
      const scope = yield* ownScope
      if (hides(scope, topic)) return { messages: 0, values: [] }
      yield* streams.topics.refresh
      const entry = find(scope, topic)
      const traffic = watch.look()
      const counted = entry.counted ?? (entry.retained === undefined ? undefined : traffic.add(scope.topic(topic)))
      if (counted !== undefined) traffic.open(counted)
      const last = lastAt(entry)
      const isLive = counted?.samples?.latest !== undefined
      const kept = isLive ? undefined : keptAfter(entry, last)
      const latest = (kept && (yield* keptSample(scope.topic(topic), kept))) ?? last
      const samples: ReadonlyArray<Sample & { readonly stream?: string; readonly payload?: Uint8Array }> =
        (isLive ? counted?.samples?.all : latest && [latest]) ?? []
      const birth = hooks.births?.of(scope.topic(topic))
      const valueOf = (sample: typeof samples[number]) => ({
        id: idOf(sample),
        at: timeOf(sample.at),
        ...scope.publisher(sample.publisher),
        qos: sample.qos,
        retain: sample.retain,
        payload: btoa(sample.start),
        payload_bytes: sample.bytes,
        ...decodedOf(scope.topic(topic), sample, () => sample.payload ?? payloadOf(scope, topic, idOf(sample))),
        ...(sample.stream !== undefined && { stream: sample.stream })
      })
      const retained = retainedAt(entry)
      return {
        ...(birth && { birth_at: birth.at }),
        messages: counted?.messages ?? 0,
        values: samples.map(valueOf),
        ...retained && { retained: valueOf(sampleOf(retained, 0)) }
      }
    }),
    nearMiss: Effect.fnUntraced(function* ({ query: { filter } }) {
      const scope = yield* ownScope
      yield* runInSlices(node, () => watch.addKnownNames())
      if (!(yield* streams.topics.refresh)) return { matches_nothing: false, suggestion: null }
      const childAt = (entry: TopicEntry, level: string) => {
        const child = childOf(entry, level)
        return (child.counted ?? child.retained ?? child.kept) && child
      }
      const levelOf = ({ topic = "" }: TopicEntry) => topic.slice(topic.lastIndexOf("/") + 1)
      return yield* runInSlices(
        node,
        () => nearMiss(filter, { root: find(scope, undefined), childrenOf, childAt, levelOf, isTopic })
      )
    }),
    birth: Effect.fnUntraced(function* ({ query: { topic } }) {
      const scope = yield* ownScope
      const birth = hides(scope, topic) ? undefined : hooks.births?.of(scope.topic(topic))
      return HttpServerResponse.jsonUnsafe({ at: birth?.at ?? null, metrics: birth?.names.all ?? [] })
    }),
    payload: Effect.fnUntraced(function* ({ query: { id, topic } }) {
      const scope = yield* ownScope
      if (hides(scope, topic)) return yield* new NotFound({ message: "the operator has reserved this topic" })
      const kept = find(scope, topic).kept?.last
      const isKept = kept !== undefined && idOf({ at: kept.at, number: kept.offset }) === id
      const whole = isKept ? (yield* readKept(scope.topic(topic), kept))?.payload : payloadOf(scope, topic, id)
      const bytes = yield* orNotFound(whole, "the broker has only the start of this message. Try a newer one.")
      return HttpServerResponse.uint8Array(bytes, download)
    })
  }
}

const childCountsOf = (
  { counted, kept, retained }: TopicEntry
): ReadonlyArray<number> => [counted?.children?.size ?? 0, retained?.childCount ?? 0, kept?.childCount ?? 0]

const childCountOf = (entry: TopicEntry): number => Math.max(...childCountsOf(entry))

/** True if the sample shows the value of this message. */
const isSampleOf = ({ bytes, start }: ShownSample, message: Message): boolean =>
  bytes === message.payloadLength && start === sampleOf(message, 0, start.length).start

/** The last value in a stream, if it is a later message than `seen`. The stream's time of one message differs a little. */
const keptAfter = ({ kept }: TopicEntry, seen: Sample | undefined): KeptValue | undefined => {
  const last = kept?.last
  if (last === undefined || seen === undefined) return last
  const isAlike = last.bytes === seen.bytes && seen.start.startsWith(last.start)
  return last.at >= seen.at + (isAlike ? clockStepMillis : 0) ? last : undefined
}
