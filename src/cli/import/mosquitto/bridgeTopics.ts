// Converts the `topic` lines of a bridge of Mosquitto. Plain code without I/O.
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { overlaps } from "../../../mqtt/topicRelations.ts"
import type { Conversion } from "../Conversion.ts"
import { type MosquittoLine, wordsOf } from "./Options.ts"

interface Topic {
  readonly filter: string
  readonly direction?: string
  readonly qos: number
  readonly local_prefix?: string
  readonly remote_prefix?: string
}

/** `pattern [out|in|both [qos [local-prefix [remote-prefix]]]]`. A pattern with spaces has quotes, and `""` is empty. */
const topicOf = (value: string): Topic | undefined => {
  const [, quoted, plain = "", rest = ""] = /^(?:"([^"]*)"|(\S+))(?:\s+(.*))?$/.exec(value) ?? []
  const [direction = "out", qos = "0", ...prefixes] = wordsOf(rest)
  if (!/^(?:out|in|both)$/i.test(direction) || !/^[012]$/.test(qos)) return undefined
  const [local = "", remote = ""] = prefixes.map((prefix) => prefix === `""` ? "" : prefix)
  return {
    filter: quoted ?? plain,
    ...(direction.toLowerCase() === "out" ? {} : { direction: direction.toLowerCase() }),
    qos: Number(qos),
    ...(local === "" ? {} : { local_prefix: local }),
    ...(remote === "" ? {} : { remote_prefix: remote })
  }
}

const isRenamed = (topic: Topic): boolean => "local_prefix" in topic || "remote_prefix" in topic

/** Says whether one message can match both entries. */
const compete = (a: Topic, b: Topic): boolean =>
  ([["in", "local_prefix"], ["out", "remote_prefix"]] as const).some(([excluded, prefix]) => {
    const [left = "", right = ""] = [a, b].map((one) => (one[prefix] ?? "") + one.filter)
    return [a, b].every(({ direction = "out" }) => direction !== excluded) &&
      validateTopicFilter(left) && validateTopicFilter(right) && overlaps(left, right)
  })

/** `path` is that of the bridge. */
export const convertBridgeTopics = (to: Conversion, path: string, lines: ReadonlyArray<MosquittoLine>): void => {
  const entries: Array<{ readonly topic: Topic; readonly line: MosquittoLine }> = []
  let needsOrder = false
  for (const line of lines) {
    const topic = topicOf(line.value)
    if (topic === undefined) {
      to.note(line, "expected a topic, out, in or both, and a QoS from 0 to 2")
      continue
    }
    if (`${topic.local_prefix}${topic.remote_prefix}`.includes(`"`)) {
      to.note(line, "the quotes are a part of the prefix, as in Mosquitto")
    }
    const rivals = entries.filter((earlier) => compete(earlier.topic, topic))
    needsOrder ||= isRenamed(topic) && rivals.some((rival) => !isRenamed(rival.topic))
    const other = rivals.find((rival) => rival.topic.qos !== topic.qos)
    if (other !== undefined) {
      to.note(line, `it overlaps ${other.line.location}. A message takes the QoS of the first entry that matches`)
    }
    entries.push({ topic, line })
  }
  // In emqttd the first entry that matches counts. Mosquitto renames by the first one that matches and has a prefix.
  if (needsOrder) entries.sort((a, b) => Number(isRenamed(b.topic)) - Number(isRenamed(a.topic)))
  for (const [index, { line }] of entries.entries()) to.source(`${path}.topics.${index}`, line)
  if (entries.length > 0) to.set(`${path}.topics`, entries.map(({ topic }) => topic))
}
