// The memtable of a log: its newest messages, in the order in which they came. When the head is large or old enough,
// its log cuts it into the blocks of a segment. Plain state of one StreamLog.
// Invariant: nobody keeps a selection beyond the present turn, because a later head may get the same buffer.
import { Buffer } from "node:buffer"
import { invariant } from "../../../base/std/invariant.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { RecordWriter } from "../../../store/records/RecordWriter.ts"
import { Items, maxItems, type Selection, type TopicChoice, writeItem } from "./items.ts"

/** A block ends with the item that brings it to this size. */
export const blockBytes = 16 * 1024

/** The topics of a head are sorted within one turn. */
const maxTopics = 16_384

interface Topic {
  readonly text: string
  /** The size of all its items. */
  bytes: number
  /** While the head is cut into blocks: the offset of its next item. */
  next: number
}

export class Head {
  /** The offset of the first message. */
  readonly first: number
  /** The offset of the next message. */
  end: number
  firstTime = 0
  lastTime = 0
  private readonly to: RecordWriter
  private readonly starts: Array<number> = []
  /** The topic of each item. */
  private readonly topics: Array<Topic> = []
  private readonly byTopic = new Map<string, Topic>()

  /** The head takes over the buffer of `spent`, because the first write to new memory is slow. */
  constructor(first: number, spent?: Head) {
    this.to = spent?.to ?? new RecordWriter()
    this.to.length = 0
    this.first = this.end = first
  }

  get count(): number {
    return this.starts.length
  }

  get bytes(): number {
    return this.to.length
  }

  isFull(maxBytes: number): boolean {
    return this.to.length >= maxBytes || this.count === maxItems || this.byTopic.size === maxTopics
  }

  append(message: Message, time: number): void {
    invariant(this.starts.length < maxItems, "a full head is sealed before its next message")
    const start = this.to.length
    writeItem(this.to, this.end - this.first, time, message)
    this.note(start, this.to.length - start, message.topic, time)
    this.end++
  }

  /** Takes items from the store. After damage some may be missing, so the head can only be cut into blocks then. */
  restore(bytes: Uint8Array): void {
    const items = new Items(bytes)
    for (let at = 0; at < items.length; at = items.end(at)) {
      this.note(this.to.length + at, items.size(at), items.topic(at), items.time(at))
      this.end = this.first + items.index(at) + 1
    }
    this.to.raw(bytes)
  }

  private note(start: number, size: number, text: string, time: number): void {
    if (this.starts.push(start) === 1) this.firstTime = time
    this.lastTime = time
    let topic = this.byTopic.get(text)
    if (topic === undefined) this.byTopic.set(text, topic = { text, bytes: 0, next: 0 })
    topic.bytes += size
    this.topics.push(topic)
  }

  /** True if a run before the first restored one is missing. */
  get lacksStart(): boolean {
    return new Items(this.to.written()).index(0) > 0
  }

  /** Infinity at the end. */
  timeAt(offset: number): number {
    const start = this.starts[offset - this.first]
    return start === undefined ? Infinity : new Items(this.to.written()).time(start)
  }

  /** A copy of the items from this offset on. */
  bytesFrom(offset: number): Uint8Array {
    return this.to.written().slice(this.starts[offset - this.first])
  }

  /** Up to `most` matching messages with an offset from `from` and below `before`. */
  select(choice: TopicChoice, from: number, before: number, most = Infinity): Selection {
    const { first, starts, topics } = this
    const chosen: Array<number> = []
    const end = Math.min(before - first, this.count)
    for (let index = Math.max(0, from - first); index < end && chosen.length < most; index++) {
      if (choice.matches(topics[index]?.text ?? "")) chosen.push(index)
    }
    const items = new Items(this.to.written())
    const startOf = (nth: number): number => starts[chosen[nth] ?? 0] ?? 0
    return {
      count: chosen.length,
      offset: (nth) => first + (chosen[nth] ?? 0),
      time: (nth) => items.time(startOf(nth)),
      copy: (nth, to) => items.copy(startOf(nth), to)
    }
  }

  /** Sorts the items by topic, so that the messages of one topic can be read without the others. */
  toBlocks(): ReadonlyArray<{ readonly bytes: Uint8Array; readonly lastTopic: string }> {
    const sorted = new Items(this.sortedByTopic())
    const blocks: Array<{ readonly bytes: Uint8Array; readonly lastTopic: string }> = []
    for (let at = 0, blockStart = 0; at < sorted.length; at = sorted.end(at)) {
      const end = sorted.end(at)
      if (end - blockStart < blockBytes && end < sorted.length) continue
      blocks.push({ bytes: sorted.buffer.subarray(blockStart, end), lastTopic: sorted.topic(at) })
      blockStart = end
    }
    return blocks
  }

  private sortedByTopic(): Uint8Array {
    const { byTopic, topics } = this
    let filled = 0
    for (const text of [...byTopic.keys()].sort()) {
      const topic = byTopic.get(text)
      if (topic === undefined) continue
      topic.next = filled
      filled += topic.bytes
    }
    const items = new Items(this.to.written())
    const sorted = Buffer.allocUnsafeSlow(filled)
    let at = 0
    for (const topic of topics) {
      const end = items.end(at)
      topic.next += items.buffer.copy(sorted, topic.next, at, end)
      at = end
    }
    return sorted
  }
}
