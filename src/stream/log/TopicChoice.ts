// A topic filter in the form in which the log asks it: for each message, and for the range of sorted topics. Pure.
import { Buffer } from "node:buffer"
import { hasWildcard } from "../../mqtt/Topic.ts"
import { matchesName } from "../../mqtt/topicRelations.ts"

const slash = 0x2f
const dollar = 0x24

/** No filter of MQTT matches all topics, because "#" leaves out those with `$`. */
export const allTopics = ""

export class TopicChoice {
  readonly filter: string
  /** Each matching topic begins with this. It lacks the last separator, because "a/#" matches "a". */
  readonly prefix: string
  private readonly prefixBytes: Buffer
  private readonly isExact: boolean
  /** True for filters such as "a/b/#". */
  private readonly isBranch: boolean

  constructor(filter: string) {
    this.filter = filter
    this.isExact = filter !== allTopics && !hasWildcard(filter)
    this.prefix = this.isExact ? filter : filter.slice(0, Math.max(0, filter.search(/[+#]/) - 1))
    this.prefixBytes = Buffer.from(this.prefix)
    this.isBranch = filter === `${this.prefix}/#`
  }

  matches(topic: string): boolean {
    if (this.filter === allTopics) return true
    return this.isExact ? topic === this.filter : topic.startsWith(this.prefix) && matchesName(this.filter, topic)
  }

  /** The same for the topic in buffer[start..end). The usual filters need no text for it. */
  matchesAt(buffer: Buffer, start: number, end: number): boolean {
    if (this.filter === allTopics) return true
    const { prefixBytes } = this
    const behind = start + prefixBytes.length
    if (behind > end) return false
    for (let index = prefixBytes.length - 1; index >= 0; index--) {
      if (buffer[start + index] !== prefixBytes[index]) return false
    }
    if (this.isExact || this.isBranch) return behind === end || (this.isBranch && buffer[behind] === slash)
    return this.filter === "#"
      ? buffer[start] !== dollar
      : matchesName(this.filter, buffer.toString("utf8", start, end))
  }

  /** True if the topic sorts after all matching topics. */
  isBefore(topic: string): boolean {
    return topic > this.prefix && (this.isExact || !topic.startsWith(this.prefix))
  }
}
