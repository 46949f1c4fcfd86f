// Remembers the last birth of each node and device of Sparkplug B. A birth is read only when somebody needs its names.
// Invariant: the estimated memory stays within the limit. The largest publisher of the largest owner pays, with the birth
// that was not used for the longest time.
import { noOwner, type Owner } from "../ledger/Owner.ts"
import type { Tally } from "../ledger/Tally.ts"
import { MetricNames, noNames } from "../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError } from "../mqtt/sparkplug/readProtobuf.ts"
import { unpackSparkplug } from "../platform/unpackSparkplug.ts"

export interface Birth {
  /** The time that `remember` has got. */
  readonly at: number
  readonly names: MetricNames
  readonly payer: Payer
}

export interface Payer {
  readonly owner: Owner
  readonly publisher: string
}

export interface BirthsOptions {
  readonly maxBytes: () => number
  readonly tally?: Tally
  /** The limit has removed this birth. */
  readonly onForgotten: (birthTopic: string, payer: Payer) => void
  /** This birth gives no names. */
  readonly onUnreadable: (birthTopic: string, error: ProtobufError) => void
}

interface Kept {
  readonly topic: string
  readonly at: number
  readonly content: Uint8Array | MetricNames
  readonly bytes: number
  readonly payer: Payer
  readonly usage: UsageTree
}

/** It includes the records of a publisher. */
const bytesOfEntry = 800
const nobody: Payer = { owner: noOwner, publisher: "" }

export class Births {
  private readonly kept = new Map<string, Kept>()
  private readonly owners = new UsageTree()
  /** The births of each publisher, in the order of their last use. */
  private readonly byPublisher = new Map<UsageTree, Set<Kept>>()
  private readonly options: BirthsOptions

  constructor(options: BirthsOptions) {
    this.options = options
  }

  /** Copies the payload. It replaces the former birth, because the aliases of that one are no longer valid. */
  remember(birthTopic: string, payload: Uint8Array, at: number, payer = nobody): void {
    this.keep(birthTopic, new Uint8Array(payload), at, payer)
  }

  of(birthTopic: string): Birth | undefined {
    const kept = this.kept.get(birthTopic)
    if (kept === undefined) return undefined
    const { at, content, usage, payer } = kept
    if (content instanceof MetricNames) {
      const births = this.byPublisher.get(usage)
      births?.delete(kept)
      births?.add(kept)
      return { at, names: content, payer }
    }
    const read = MetricNames.ofBirth(unpackSparkplug(content))
    if (read instanceof ProtobufError) this.options.onUnreadable(birthTopic, read)
    const names = read instanceof ProtobufError ? noNames : read
    this.keep(birthTopic, names, at, payer)
    return { at, names, payer }
  }

  private keep(topic: string, content: Kept["content"], at: number, payer: Payer): void {
    const { maxBytes, onForgotten, tally } = this.options
    const { owner, publisher } = payer
    const bytes = bytesOfEntry + 2 * (topic.length + owner.length + publisher.length) +
      (content instanceof MetricNames ? content.bytes : content.length)
    const former = this.kept.get(topic)
    if (former !== undefined) this.remove(former)
    if (bytes > maxBytes()) return onForgotten(topic, payer)
    const usage = this.owners.child(owner).child(publisher)
    const kept = { topic, at, content, bytes, payer, usage }
    this.kept.set(topic, kept)
    this.byPublisher.set(usage, (this.byPublisher.get(usage) ?? new Set<Kept>()).add(kept))
    usage.add(bytes)
    tally?.add(owner, bytes)
    while (this.owners.bytes > maxBytes()) {
      const [unused = kept] = this.byPublisher.get(this.owners.largest) ?? []
      this.remove(unused)
      onForgotten(unused.topic, unused.payer)
    }
  }

  private remove(kept: Kept): void {
    const { bytes, usage, payer, topic } = kept
    this.kept.delete(topic)
    usage.add(-bytes)
    this.options.tally?.add(payer.owner, -bytes)
    if (usage.bytes === 0) this.byPublisher.delete(usage)
    else this.byPublisher.get(usage)?.delete(kept)
  }
}

let made = 0

/**
 * A tree of those who hold memory, such as owners and their publishers. Each level knows its largest holder.
 * Invariant: a holder has the sum of the bytes below it, and exists only while it has bytes.
 */
export class UsageTree {
  bytes = 0
  private readonly name: string
  private readonly parent: UsageTree | undefined
  private readonly serial = made++
  /** The position in the heap of the parent. */
  private position = 0
  private byName: Map<string, UsageTree> | undefined
  /** A binary heap, because a fleet has too many publishers for a search at each birth. */
  private readonly heap: Array<UsageTree> = []

  constructor(name = "", parent?: UsageTree) {
    this.name = name
    this.parent = parent
  }

  /** Follows the largest holder of each level to the lowest level. Of equal ones it takes the oldest. */
  get largest(): UsageTree {
    return this.heap[0]?.largest ?? this
  }

  /** The caller must add bytes to a new holder, or to one below it. */
  child(name: string): UsageTree {
    const byName = this.byName ??= new Map<string, UsageTree>()
    let child = byName.get(name)
    if (child === undefined) {
      byName.set(name, child = new UsageTree(name, this))
      child.position = this.heap.push(child) - 1
    }
    return child
  }

  /** A negative amount releases. */
  add(bytes: number): void {
    this.bytes += bytes
    if (this.bytes === 0) this.parent?.remove(this)
    else this.parent?.reorder(this)
    this.parent?.add(bytes)
  }

  private remove(child: UsageTree): void {
    const last = this.heap.at(-1) ?? child
    this.swap(child, last)
    this.heap.pop()
    this.byName?.delete(child.name)
    if (last !== child) this.reorder(last)
  }

  private reorder(child: UsageTree): void {
    const { heap } = this
    const above = heap[(child.position - 1) >> 1]
    const [left, right] = [heap[2 * child.position + 1], heap[2 * child.position + 2]]
    const below = left !== undefined && right?.precedes(left) === true ? right : left
    if (above !== undefined && child.precedes(above)) this.swap(child, above)
    else if (below?.precedes(child) === true) this.swap(child, below)
    else return
    this.reorder(child)
  }

  private precedes(other: UsageTree): boolean {
    return (this.bytes - other.bytes || other.serial - this.serial) > 0
  }

  private swap(one: UsageTree, other: UsageTree): void {
    const { position } = one
    this.heap[one.position = other.position] = one
    this.heap[other.position = position] = other
  }
}
