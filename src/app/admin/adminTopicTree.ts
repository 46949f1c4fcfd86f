// Answers the requests about the topic tree from two trees: the counted messages, and the retained ones.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import type { AdminTopicTree } from "../../admin/AdminNode.ts"
import type { InSlices } from "../../manage/server/pageAnswer.ts"
import { type Branch, mostBranches } from "../../admin/topicTreeApi.ts"
import { shownId } from "../../config/sessionIds.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { Work } from "../../otp/inSlices.ts"
import type { RetainedNode } from "../../retain/RetainedNode.ts"
import { atMost, makePage } from "../../manage/server/makePage.ts"
import { type Sample, sampleOf } from "./traffic/Samples.ts"
import { shortValueBytes, type TopicNode } from "./traffic/Traffic.ts"
import type { TrafficWatch } from "./traffic/TrafficWatch.ts"

/** A topic in both trees. The root has no topic. */
interface TopicEntry {
  readonly topic: string | undefined
  readonly counted: TopicNode | undefined
  readonly retained: RetainedNode | undefined
}

/** The cost of one row of the answer (otp/inSlices.ts). */
const costOfRow = 15

export const adminTopicTree = (
  { retainer, scheduler, settings }: Pick<ConnectionServices, "retainer" | "scheduler" | "settings">,
  watch: TrafficWatch,
  inSlices: InSlices
): AdminTopicTree => {
  const timeOf = (at: number) => Math.round(scheduler.clock.toSystemTime(at))
  const idOf = ({ at, number }: Sample) => `${settings.node.name}:${Math.round(at)}:${number}`
  const retainedAt = ({ retained }: TopicEntry): Message | undefined =>
    retained !== undefined && (retained.expiresAt === 0 || retained.expiresAt > scheduler.now)
      ? retained.message
      : undefined

  /** The retained message may have come while nothing was counted. */
  const lastAt = (entry: TopicEntry, mostBytes?: number): Sample | undefined => {
    const last = entry.counted?.last
    const retained = retainedAt(entry)
    return retained === undefined || retained.receivedAt <= (last?.at ?? 0) ? last : sampleOf(retained, 0, mostBytes)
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
    for (const node of entry.topic === undefined ? [entry.retained, retainer.systemRoot] : [entry.retained]) {
      for (const level of atMost(node?.childCount ?? 0, node?.levels() ?? [])) {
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

  function* rowsOf(entries: ReadonlyArray<TopicEntry>, withPayloads: boolean): Work<ReadonlyArray<Branch>> {
    const rows: Array<Branch> = []
    for (const entry of entries) {
      const last = lastAt(entry, shortValueBytes)
      const at = Math.max(entry.counted?.lastAt ?? 0, last?.at ?? 0)
      const count = childCountOf(entry)
      const isInBoth = entry.counted?.children !== undefined && (entry.retained?.childCount ?? 0) > 0
      const compares = isInBoth && count <= mostBranches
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

  return {
    branches: ({ parent, search = "" }, withPayloads) =>
      Effect.gen(function* () {
        yield* inSlices(() => watch.addKnownNames())
        const entry = find(parent)
        const { rows, total } = yield* inSlices(() =>
          makePage({ limit: mostBranches, search }, {
            entries: search === "" ? childrenOf(entry) : matchesBelow(entry, search),
            nameOf: ({ topic = "" }) => topic,
            matches: () => true,
            rowOf: (child) => child
          })
        )
        return { total, branches: yield* inSlices(() => rowsOf(rows, withPayloads)), left_out: watch.look().leftOut }
      }),
    values: (topic) => {
      const entry = find(topic)
      const traffic = watch.look()
      const node = entry.counted ?? (entry.retained === undefined ? undefined : traffic.add(topic))
      if (node !== undefined) traffic.open(node)
      const last = lastAt(entry)
      const samples = node?.samples?.latest !== undefined ? node.samples.all : last === undefined ? [] : [last]
      return {
        messages: node?.messages ?? 0,
        values: samples.map((sample) => ({
          id: idOf(sample),
          at: timeOf(sample.at),
          publisher: shownId(sample.publisher),
          qos: sample.qos,
          retain: sample.retain,
          payload: btoa(sample.start),
          payload_bytes: sample.bytes
        }))
      }
    },
    payload: (topic, id) => {
      const entry = find(topic)
      const { last, samples } = entry.counted ?? {}
      const retained = retainedAt(entry)
      if (last !== undefined && idOf(last) === id) {
        return (samples?.latest ?? (last.retain && retained?.receivedAt === last.at ? retained : undefined))?.payload
      }
      return retained !== undefined && idOf(sampleOf(retained, 0, 0)) === id ? retained.payload : undefined
    }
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
