// Responds from two trees: the counted messages, and the retained ones. Each request makes the node count for a while.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { Buffer } from "node:buffer"
import { shownId } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import { hasWildcard, splitLevels, validateTopicFilter } from "../../mqtt/Topic.ts"
import type { Work } from "../../otp/inSlices.ts"
import type { RetainedNode } from "../../retain/RetainedTree.ts"
import { type Handlers, maySeePayloads, orNotFound } from "../server/Handlers.ts"
import { runInSlices } from "../server/ManagedNode.ts"
import { atMost, makePage } from "../server/pageResponse.ts"
import { type Branch, maxBranches, type TopicTreeApi } from "./api.ts"
import { type Sample, sampleOf, shortValueBytes, type TopicNode } from "./Traffic.ts"
import { trafficWatchOf } from "./TrafficWatch.ts"

/** A topic in both trees. The root has no topic. */
interface TopicEntry {
  readonly topic: string | undefined
  readonly counted: TopicNode | undefined
  readonly retained: RetainedNode | undefined
}

/** The cost of one row of the response (otp/inSlices.ts). */
const costOfRow = 15

/** No browser may show a payload as a page of the broker. */
const download = {
  contentType: "application/octet-stream",
  headers: { "content-disposition": `attachment; filename="payload.bin"`, "x-content-type-options": "nosniff" }
}

export const handlers: Handlers<typeof TopicTreeApi> = (node) => {
  const { publish: { hooks }, retainer, scheduler, settings } = node.services
  const watch = trafficWatchOf(node)
  const timeOf = (at: number) => Math.round(scheduler.clock.toSystemTime(at))
  const idOf = ({ at, number }: Sample) => `${settings.node.name}:${Math.round(at)}:${number}`
  const retainedAt = ({ retained }: TopicEntry): Message | undefined =>
    retained !== undefined && (retained.expiresAt === 0 || retained.expiresAt > scheduler.now)
      ? retained.message
      : undefined

  /** The retained message may have come while nothing was counted. */
  const lastAt = (entry: TopicEntry, maxBytes?: number): Sample | undefined => {
    const last = entry.counted?.last
    const retained = retainedAt(entry)
    return retained === undefined || retained.receivedAt <= (last?.at ?? 0) ? last : sampleOf(retained, 0, maxBytes)
  }

  const childOf = ({ counted, retained, topic }: TopicEntry, level: string): TopicEntry => ({
    topic: topic === undefined ? level : `${topic}/${level}`,
    counted: counted?.children?.get(level),
    retained: (topic === undefined && level === "$SYS" ? retainer.systemRoot : retained)?.child(level)
  })

  const find = (topic: string | undefined): TopicEntry =>
    (topic?.split("/") ?? []).reduce(childOf, { topic: undefined, counted: watch.look().root, retained: retainer.root })

  /** Yields undefined for a step that found nothing new. */
  function* childrenOf(entry: TopicEntry): Generator<TopicEntry | undefined, void> {
    const counted = entry.counted?.children
    for (const level of atMost(counted?.size ?? 0, counted?.keys() ?? [])) yield childOf(entry, level)
    for (const tree of entry.topic === undefined ? [entry.retained, retainer.systemRoot] : [entry.retained]) {
      for (const level of atMost(tree?.childCount ?? 0, tree?.levels() ?? [])) {
        yield counted?.has(level) === true ? undefined : childOf(entry, level)
      }
    }
  }

  /** Finds the highest topics that contain the text. All topics below them also contain the text. */
  function* matchesBelow(entry: TopicEntry, search: string): Iterable<TopicEntry | undefined> {
    const path = [childrenOf(entry)]
    for (let level = path.at(-1); level !== undefined; level = path.at(-1)) {
      const next = level.next()
      if (next.done === true) {
        path.pop()
        continue
      }
      const child = next.value
      if (child !== undefined && childCountOf(child) > 0 && !child.topic?.includes(search)) path.push(childrenOf(child))
      yield child
    }
  }

  /** Finds the topics that match a filter. It visits only the branches that can match. */
  function* filteredBelow(root: TopicEntry, filter: string): Iterable<TopicEntry | undefined> {
    const levels = splitLevels(filter)
    const { topics } = watch.look()
    const isTopic = (entry: TopicEntry) => topics.has(entry.topic ?? "") || retainedAt(entry) !== undefined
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
  const listing = (parent: string | undefined, search: string) => {
    if (!hasWildcard(search)) {
      return { search, entries: search === "" ? childrenOf(find(parent)) : matchesBelow(find(parent), search) }
    }
    const entries = validateTopicFilter(search) ? filteredBelow(find(undefined), search) : []
    return { prefix: parent === undefined ? "" : `${parent}/`, entries }
  }

  function* rowsOf(entries: ReadonlyArray<TopicEntry>, withPayloads: boolean): Work<ReadonlyArray<Branch>> {
    const rows: Array<Branch> = []
    for (const entry of entries) {
      const last = lastAt(entry, shortValueBytes)
      const at = Math.max(entry.counted?.lastAt ?? 0, last?.at ?? 0)
      const count = childCountOf(entry)
      const isInBoth = entry.counted?.children !== undefined && (entry.retained?.childCount ?? 0) > 0
      const compares = isInBoth && count <= maxBranches
      rows.push({
        topic: entry.topic ?? "",
        children: compares ? [...childrenOf(entry)].filter(Boolean).length : count,
        children_exact: compares || !isInBoth,
        messages_per_second: watch.rateOf(entry.counted),
        last_at: at === 0 ? null : timeOf(at),
        retained: retainedAt(entry) !== undefined,
        preview: withPayloads && last !== undefined ? previewOf(last) : null
      })
      yield costOfRow + (compares ? 2 * count : 0)
    }
    return rows
  }

  /** Returns undefined if the node does not have the whole payload of this value. */
  const payloadOf = (topic: string, id: string): Uint8Array | undefined => {
    const entry = find(topic)
    const { last, samples } = entry.counted ?? {}
    const retained = retainedAt(entry)
    if (last !== undefined && idOf(last) === id) {
      return (samples?.latest ?? (last.retain && retained?.receivedAt === last.at ? retained : undefined))?.payload
    }
    return retained !== undefined && idOf(sampleOf(retained, 0, 0)) === id ? retained.payload : undefined
  }

  return {
    branches: Effect.fnUntraced(function* ({ query: { parent, search = "" } }) {
      const withPayloads = yield* maySeePayloads(node)
      yield* runInSlices(node, () => watch.addKnownNames())
      const { entries, ...wanted } = listing(parent, search)
      const { rows, total } = yield* runInSlices(node, () =>
        makePage({ limit: maxBranches, ...wanted }, {
          entries,
          nameOf: ({ topic = "" }) => topic,
          rowOf: (child) => child
        }))
      const branches = yield* runInSlices(node, () => rowsOf(rows, withPayloads))
      return HttpServerResponse.jsonUnsafe({ total, branches, left_out: watch.look().leftOut })
    }),
    values: ({ query: { topic } }) => {
      const entry = find(topic)
      const traffic = watch.look()
      const counted = entry.counted ?? (entry.retained === undefined ? undefined : traffic.add(topic))
      if (counted !== undefined) traffic.open(counted)
      const last = lastAt(entry)
      const samples = counted?.samples?.latest !== undefined ? counted.samples.all : last === undefined ? [] : [last]
      const birth = hooks.births?.of(topic)
      return Effect.succeed({
        ...(birth && { birth_at: birth.at }),
        messages: counted?.messages ?? 0,
        values: samples.map((sample) => ({
          id: idOf(sample),
          at: timeOf(sample.at),
          publisher: shownId(sample.publisher),
          qos: sample.qos,
          retain: sample.retain,
          payload: btoa(sample.start),
          payload_bytes: sample.bytes
        }))
      })
    },
    birth: ({ query: { topic } }) => {
      const birth = hooks.births?.of(topic)
      return Effect.succeed(HttpServerResponse.jsonUnsafe({ at: birth?.at ?? null, metrics: birth?.names.all ?? [] }))
    },
    payload: ({ query }) =>
      orNotFound(payloadOf(query.topic, query.id), "the broker has only the start of this message. Try a newer one.")
        .pipe(Effect.map((bytes) => HttpServerResponse.uint8Array(bytes, download)))
  }
}

const childCountOf = ({ counted, retained }: TopicEntry): number =>
  Math.max(counted?.children?.size ?? 0, retained?.childCount ?? 0)

const previewOf = ({ bytes, start }: Sample): string => {
  const first = Buffer.from(start.slice(0, shortValueBytes), "latin1")
  // The cut may have split the last character.
  const text = bytes > first.length ? `${first.toString().replace(/\ufffd$/, "")}…` : first.toString()
  return /[\ufffd\0-\x08]/.test(text) ? `0x${first.toString("hex", 0, 12)}${bytes > 12 ? "…" : ""}` : text
}
