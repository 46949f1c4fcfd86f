// Remembers the last birth of each node and device of Sparkplug B. A birth is read only when somebody needs its names.
// Invariant: the estimated memory stays within the limit. The largest publisher of the largest owner pays, with the
// birth that was not used for the longest time (LRU).
import { BinaryHeap } from "../../base/std/BinaryHeap.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import type { Tally } from "../../metrics/ledger/Tally.ts"
import { MetricNames, noNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError } from "../../mqtt/sparkplug/readProtobuf.ts"
import { unpackSparkplug } from "./unpackSparkplug.ts"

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

export interface KeptBirth {
  readonly topic: string
  readonly at: number
  readonly payer: Payer
}

interface Kept extends KeptBirth {
  readonly content: Uint8Array | MetricNames
  readonly bytes: number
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

  all(): ReadonlyArray<KeptBirth> {
    return [...this.kept.values()]
  }

  /** A later birth of its topic stays. */
  forget({ at, topic }: KeptBirth): void {
    const kept = this.kept.get(topic)
    if (kept?.at === at) this.remove(kept)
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
    getOrInsert(this.byPublisher, usage, () => new Set()).add(kept)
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
 * A tree of those who hold memory, such as owners and their publishers. Each level knows its largest child.
 * Invariant: a node has the sum of the bytes below it, and exists only while it has bytes.
 */
export class UsageTree {
  bytes = 0
  private readonly name: string
  private readonly parent: UsageTree | undefined
  private readonly serial = made++
  private byName: Map<string, UsageTree> | undefined
  /** A binary heap, because a fleet has too many publishers for a search at each birth. */
  private bySize: BinaryHeap<UsageTree> | undefined

  constructor(name = "", parent?: UsageTree) {
    this.name = name
    this.parent = parent
  }

  /** Follows the largest child of each level to the lowest level. Of equal ones it takes the oldest. */
  get largest(): UsageTree {
    return this.bySize?.first?.largest ?? this
  }

  /** The caller must add bytes to a new child, or to one below it. */
  child(name: string): UsageTree {
    this.bySize ??= new BinaryHeap(UsageTree.precedes)
    return getOrInsert(this.byName ??= new Map<string, UsageTree>(), name, () => new UsageTree(name, this))
  }

  /** A negative amount releases. */
  add(bytes: number): void {
    const { parent } = this
    this.bytes += bytes
    invariant(this.bytes >= 0, "a publisher releases only the memory that it holds")
    if (this.bytes === 0) {
      parent?.bySize?.delete(this)
      parent?.byName?.delete(this.name)
    } else parent?.bySize?.update(this)
    parent?.add(bytes)
  }

  private static precedes(one: UsageTree, other: UsageTree): boolean {
    return (one.bytes - other.bytes || other.serial - one.serial) > 0
  }
}
