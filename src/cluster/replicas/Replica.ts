// Keeps keys and their contents equal on all nodes, by last-writer-wins. The node that makes a change gives it a
// timestamp and sends it to all peers. A deleted key leaves a tombstone. Anti-entropy finds missed changes: the nodes
// compare digests when a link comes up, and at intervals. Retained messages and records use this.
// Invariants: a timestamp is stored in the same batch as its change. A node that returns with old data overwrites
// nothing newer.
import { nextBeat } from "../../base/otp/beats.ts"
import type { BusPart, FrameKind, Peer } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { fromMillis, millisOf } from "../HybridClock.ts"
import type { ClusterContext } from "../sessions/ClusterContext.ts"
import { bucketCount, type Timestamp, timestampOf, Timestamps, winsOver } from "./Timestamps.ts"

export interface ReplicaOptions<A> extends Pick<ClusterContext, "bus" | "clock" | "journal" | "now"> {
  /** Pause between two comparisons of digests, in ms. */
  readonly digestMillis: number
  readonly timestamps?: Timestamps
  /** How long a tombstone is kept, unless it is permanent. */
  readonly rememberMillis: number
  /** True while a member that is never forgotten may need older tombstones. */
  readonly keepsTombstones?: () => boolean
  /** True while a member is absent, and shortly afterwards. It needs the old tombstones too, as far as they fit. */
  readonly isUnsettled?: () => boolean
  readonly onDropped?: () => void
  /** Requests a call of `flush` in the cluster's turn. */
  readonly wake: () => void
  readonly frames: { readonly delta: FrameKind; readonly digest: FrameKind; readonly request: FrameKind }
  /** The record kind under which the timestamps are stored. */
  readonly timestampKind: string
  /** Stores the timestamp of a key, so that it is committed together with the key's content. */
  readonly keepTimestamp: (key: string, value: Uint8Array) => void
  readonly codec: ContentCodec<A>
  /** Returns the local content of a key. */
  readonly get: (key: string) => A | undefined
  /** Applies a change of another node. Returns false if that is not possible now. */
  readonly take: (key: string, content: A | null) => boolean
}

/** "clock": the timestamp is too far ahead. "content": `take` has returned false. */
export type RefusalCause = "clock" | "content"

/** Limit of changes that wait for the cluster's turn. Digests find the others. */
const maxFresh = 100_000
/** Limit of keys that wait for a congested or new peer. Digests find the others later. */
const maxPending = 1_000_000
/** Number of keys that one tick checks for old tombstones. */
const sweptPerTick = 2_000

export class Replica<A> implements BusPart {
  /** Above this number of tombstones, the old ones expire although a member is absent. */
  protected readonly maxForAbsent: number = 100_000
  readonly kinds: ReadonlyArray<FrameKind>
  readonly timestamps: Timestamps
  /** They get the timestamps of one bucket whenever a peer sends them. */
  readonly timestampListeners = new Set<
    (peer: string, bucket: number, timestamps: ReadonlyMap<string, Timestamp>) => void
  >()
  private readonly options: ReplicaOptions<A>
  private readonly fresh = new Map<string, Change<A>>()
  private readonly pending = new Map<string, Set<string>>()
  /** The keys whose last change was made by this process, but has an earlier timestamp. */
  private readonly backdatedKeys = new Set<string>()
  private flushDue = false
  private digestDueAt = 0
  private sweepBucket = 0
  private readonly record = new BodyWriter(256)

  constructor(options: ReplicaOptions<A>) {
    this.options = options
    this.timestamps = options.timestamps ?? new Timestamps()
    const { delta, digest, request } = options.frames
    this.kinds = [delta, digest, request]
  }

  // --- this node's changes ------------------------------------------------------------------------------------------

  /**
   * Call this for a change that was made on this node. Null if the key was deleted. With the timestamp `asOf`, the
   * change replaces the content that this node knows, but not later changes that it has missed.
   */
  changed(key: string, content: A | null, asOf?: number): void {
    const { bus, clock, rememberMillis, wake } = this.options
    const now = clock.next()
    // The peers would ignore a tombstone whose timestamp is older than `rememberMillis`, unless it is permanent.
    const oldest = this.timestamps.isPermanent(key) && asOf === 0 ? 0 : now - fromMillis(rememberMillis / 2)
    const at = asOf === undefined ? now : Math.max(asOf, oldest, (this.timestamps.get(key)?.time ?? 0) + 1)
    const timestamp = { time: at, node: bus.self.name }
    this.set(key, timestamp, content === null)
    if (at < now) this.backdatedKeys.add(key)
    if (this.fresh.size < maxFresh) this.fresh.set(key, { ...timestamp, key, content })
    if (this.flushDue) return
    this.flushDue = true
    wake()
  }

  /** Treats the key as deleted but keeps its timestamp, because it expires on the other nodes too. */
  expired(key: string): void {
    const held = this.timestamps.get(key)
    if (held !== undefined && !held.deleted) this.set(key, held, true)
  }

  /** Loads a stored timestamp, before the first link is up. Returns false if it is unreadable. */
  restore(key: string, value: Uint8Array): boolean {
    const held = timestampOf(value)
    if (held === undefined) return false
    this.options.clock.observe(held.time)
    this.timestamps.set(key, held, held.deleted)
    return true
  }

  /**
   * Drops the timestamps whose content the store has lost, so that the peers send it again. Otherwise this node would
   * pass the loss on as a deletion.
   */
  forgetMissing(): void {
    for (const [key, { deleted }] of this.timestamps) {
      if (!deleted && this.options.get(key) === undefined) this.forget(key)
    }
  }

  /** Adds a key from the time before there was a cluster. Any change of other nodes takes precedence. */
  adopt(key: string): void {
    if (this.timestamps.get(key) === undefined) this.set(key, { time: 0, node: this.options.bus.self.name }, false)
  }

  // --- the bus -----------------------------------------------------------------------------------------------------

  linkUp({ name }: Peer): void {
    this.pending.set(name, new Set(this.urgentKeys()))
    this.sendPending(name)
    this.sendDigest([name])
  }

  /** A peer gets these keys at once with its link, and so before any message. */
  protected urgentKeys(): Iterable<string> {
    return []
  }

  linkDown({ name }: Peer): void {
    this.pending.delete(name)
  }

  receive({ name }: Peer, kind: FrameKind, bytes: Buffer): void {
    const { frames } = this.options
    if (kind === frames.delta) return this.onChanges(new BodyReader(bytes))
    if (kind === frames.digest) {
      for (const bucket of differingBuckets(bytes, this.timestamps.digest)) this.sendBucket(name, bucket)
    } else {
      const { bucket, timestamps } = readBucket(bytes)
      this.addNewer(name, bucket, timestamps)
      for (const listener of this.timestampListeners) listener(name, bucket, timestamps)
    }
  }

  writable({ name }: Peer): void {
    this.sendPending(name)
  }

  tick(now: number): void {
    this.flush()
    this.sweep()
    if (now < this.digestDueAt) return
    this.digestDueAt = nextBeat(now, this.options.digestMillis)
    this.sendDigest(this.options.bus.peers.keys())
  }

  /** Called once in a turn of the cluster. */
  flush(): void {
    this.flushDue = false
    if (this.fresh.size > 0) {
      const changes = [...this.fresh.values()]
      this.fresh.clear()
      for (const name of this.options.bus.peers.keys()) this.sendChanges(name, changes)
    }
    for (const [name, keys] of this.pending) if (keys.size > 0) this.sendPending(name)
  }

  /** False while changes for this peer wait for room on its link. */
  hasSentAll(peer: string): boolean {
    return this.fresh.size === 0 && this.pending.get(peer)?.size === 0
  }

  // --- out ---------------------------------------------------------------------------------------------------------

  /** Returns false if the link has not taken all changes. */
  private sendChanges(name: string, changes: ReadonlyArray<Change<A>>): boolean {
    const { bus, codec, frames, now } = this.options
    const at = now()
    let index = 0
    while (index < changes.length && !bus.isCongested(name)) {
      const first = index
      body.reset()
      for (; index < changes.length && body.length < deltaBytes; index++) {
        const change = changes[index]
        if (change === undefined) continue
        const { content, key, node, time } = change
        body.uint64(time).text(node).text(key).uint8(content === null ? 0 : 1)
        if (content !== null) codec.write(body, content, at)
      }
      if (!bus.send(name, frames.delta, body.written())) {
        index = first
        break
      }
    }
    if (index === changes.length) return true
    // The remaining keys are sent when there is space, with their content at that time.
    const pending = this.pending.get(name)
    for (const { key } of changes.slice(index)) if (pending !== undefined && pending.size < maxPending) pending.add(key)
    return false
  }

  private sendPending(name: string): void {
    const pending = this.pending.get(name)
    while (pending !== undefined && pending.size > 0 && !this.options.bus.isCongested(name)) {
      const changes: Array<Change<A>> = []
      for (const key of pending) {
        pending.delete(key)
        const held = this.timestamps.get(key)
        if (held === undefined) continue
        const content = held.deleted ? null : this.options.get(key) ?? null
        changes.push({ key, time: held.time, node: held.node, content })
        if (changes.length >= 256) break
      }
      if (!this.sendChanges(name, changes)) return
    }
  }

  /** Makes a peer send its timestamps of these buckets, by a digest that differs in them. */
  requestTimestamps(peer: string, buckets: ReadonlySet<number>): void {
    const digest = this.timestamps.digest.map((sum, at) => buckets.has(at >> 1) ? ~sum : sum)
    this.options.bus.send(peer, this.options.frames.digest, writeDigest(digest))
  }

  sendDigest(peers: Iterable<string>): void {
    const body = writeDigest(this.timestamps.digest)
    for (const name of peers) this.options.bus.send(name, this.options.frames.digest, body)
  }

  private sendBucket(name: string, bucket: number): void {
    this.options.bus.send(name, this.options.frames.request, writeBucket(bucket, this.timestamps.bucket(bucket)))
  }

  /**
   * A peer has sent its timestamps of a bucket. Sends the peer the keys that are newer on this node. Keys that are
   * newer there arrive in the same way, after the peer's digest.
   */
  private addNewer(name: string, bucket: number, theirs: ReadonlyMap<string, Timestamp>): void {
    const pending = this.pending.get(name)
    if (pending === undefined) return
    for (const [key, own] of this.timestamps.bucket(bucket)) {
      if (winsOver(own, theirs.get(key)) && pending.size < maxPending) pending.add(key)
    }
    this.sendPending(name)
  }

  // --- in ----------------------------------------------------------------------------------------------------------

  private onChanges(from: BodyReader): void {
    const { codec, now } = this.options
    const at = now()
    while (!from.atEnd) {
      const time = from.uint64()
      const node = from.text()
      const key = from.text()
      this.onChange({ key, time, node, content: from.uint8() === 0 ? null : codec.read(from, at) })
    }
  }

  private onChange({ content, key, node, time }: Change<A>): void {
    const { bus, clock, get, take } = this.options
    const forgotten = content === null && time > 0 && this.isOld(time) && !this.keepsOld(key, time) &&
      !this.keepsForAbsent
    const isCredible = clock.observe(time)
    if (forgotten || !winsOver({ time, node }, this.timestamps.get(key))) return
    if (!isCredible) return this.refused(key, { time, node }, "clock")
    // A crash has taken this change from the node's own store. So it is older than every change of this process.
    if (node === bus.self.name && this.backdatedKeys.has(key)) this.changed(key, get(key) ?? null, time + 1)
    else if (take(key, content)) this.set(key, { time, node }, content === null)
    // A kind may ignore a deletion on purpose.
    else if (content !== null) this.refused(key, { time, node }, "content")
  }

  /** This node has not taken a newer change of a peer. The peer sends it again after each comparison of digests. */
  protected refused(_key: string, _timestamp: Timestamp, _cause: RefusalCause): void {}

  private set(key: string, timestamp: Timestamp, deleted: boolean): void {
    this.timestamps.set(key, timestamp, deleted)
    this.backdatedKeys.delete(key)
    const value = this.record.reset().uint64(timestamp.time).uint8(deleted ? 1 : 0).raw(Buffer.from(timestamp.node))
      .written()
    if (this.options.journal.enabled) this.options.keepTimestamp(key, value.slice())
  }

  /** True if a tombstone of this time would have expired. */
  protected isOld(time: number): boolean {
    const { clock, keepsTombstones, rememberMillis } = this.options
    return millisOf(time) + rememberMillis < clock.millis && keepsTombstones?.() !== true
  }

  /** True if this node takes such a tombstone from a peer although it is old. */
  protected keepsOld(_key: string, _time: number): boolean {
    return false
  }

  private get keepsForAbsent(): boolean {
    return this.timestamps.tombstones.expiring <= this.maxForAbsent && this.options.isUnsettled?.() === true
  }

  protected forget(key: string): void {
    this.timestamps.remove(key)
    this.backdatedKeys.delete(key)
    if (this.options.journal.enabled) this.options.journal.deleteRecord(this.options.timestampKind, key)
  }

  private sweep(): void {
    const { isPermanent, tombstones } = this.timestamps
    if (this.options.keepsTombstones?.() === true || this.keepsForAbsent) return
    let looked = 0
    for (let buckets = 0; buckets < bucketCount && looked < sweptPerTick && tombstones.expiring > 0; buckets++) {
      for (const [key, { deleted, time }] of this.timestamps.bucket(this.sweepBucket)) {
        looked++
        if (!deleted || isPermanent(key) || !this.isOld(time) || this.keepsForAbsent) continue
        if (this.options.isUnsettled?.() === true) this.options.onDropped?.()
        this.forget(key)
      }
      this.sweepBucket = (this.sweepBucket + 1) % bucketCount
    }
  }
}

// --- frames ----------------------------------------------------------------------------------------------------------
// A read beyond the end throws, which closes the link.

interface Change<A> extends Timestamp {
  readonly key: string
  /** Null if the key was deleted. */
  readonly content: A | null
}

/** Encodes the content of a key. `now` is in ms since 1970. Times are sent as the remaining time. */
interface ContentCodec<A> {
  readonly write: (to: BodyWriter, content: A, now: number) => void
  readonly read: (from: BodyReader, now: number) => A
}

/** A frame is sent when it reaches this size. A larger change has its own frame. */
const deltaBytes = 65_536

const body = new BodyWriter(deltaBytes)

const writeDigest = (digest: Uint32Array): Uint8Array => {
  body.reset()
  for (const sum of digest) body.uint32(sum)
  return body.written()
}

/** Returns the buckets whose content differs on the other node. */
const differingBuckets = (bytes: Buffer, digest: Uint32Array): ReadonlyArray<number> => {
  const from = new BodyReader(bytes)
  const differing: Array<number> = []
  for (let bucket = 0; bucket < bucketCount; bucket++) {
    const same = from.uint32() === digest[bucket * 2]
    if (from.uint32() !== digest[bucket * 2 + 1] || !same) differing.push(bucket)
  }
  return differing
}

const writeBucket = (bucket: number, timestamps: Iterable<readonly [string, Timestamp]>): Uint8Array => {
  body.reset().uint8(bucket)
  for (const [key, { node, time }] of timestamps) body.text(key).uint64(time).text(node)
  return body.written()
}

const readBucket = (
  bytes: Buffer
): { readonly bucket: number; readonly timestamps: ReadonlyMap<string, Timestamp> } => {
  const from = new BodyReader(bytes)
  const bucket = from.uint8()
  const timestamps = new Map<string, Timestamp>()
  while (!from.atEnd) {
    const key = from.text()
    timestamps.set(key, { time: from.uint64(), node: from.text() })
  }
  return { bucket, timestamps }
}
