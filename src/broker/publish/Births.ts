// Remembers the last birth of each node and device of Sparkplug B. A birth is read only when somebody needs its names.
// Invariant: the estimated memory stays within the limit. The largest publisher of the largest owner pays, with the
// birth that was not used for the longest time (LRU).
import { getOrInsert } from "../../base/std/collections.ts"
import { Shares } from "../../base/std/Shares.ts"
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
  readonly usage: Shares
}

/** It includes the records of a publisher. */
const bytesOfEntry = 800
const nobody: Payer = { owner: noOwner, publisher: "" }

export class Births {
  private readonly kept = new Map<string, Kept>()
  private readonly owners = new Shares()
  /** The births of each publisher, in the order of their last use. */
  private readonly byPublisher = new Map<Shares, Set<Kept>>()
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
    while (this.owners.amount > maxBytes()) {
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
    if (usage.amount === 0) this.byPublisher.delete(usage)
    else this.byPublisher.get(usage)?.delete(kept)
  }
}
