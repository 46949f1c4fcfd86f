// Splits each stream with `per_tenant` into one Stream for each tenant, with its own logs and limits. A tenant gets it
// with its first message or reader. The declared stream stays empty: its log stands for all parts in the cluster.
// Invariant: the work of a batch or a second depends on the tenants that publish, and not on the quiet ones.
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import type { StreamSettings } from "../../config/Settings.ts"
import { type TenantKey, tenantOfTopic } from "../../config/tenantNames.ts"
import type { Message } from "../../mqtt/Message.ts"
import { matchesName } from "../../mqtt/topicRelations.ts"
import { hidingTenant } from "../router/hiddenTopics.ts"
import type { Subscriber } from "../router/Route.ts"
import type { StreamLog } from "./log/StreamLog.ts"
import { Stream, type StreamParts } from "./Stream.ts"
import { streamsOfTenant, type StreamTenants } from "./StreamDirectory.ts"
import { shownStream, tenantOfStream, tenantStreamName } from "./tenantStreamNames.ts"

/** So many quiet streams are checked for old messages in a second. Readers get no expired message meanwhile. */
const sweptPerSecond = 200
/** Above this, the heads that have had no message for the longest time become segments. */
const maxHeadBytes = 16 * 1024 * 1024
const sealedPerSecond = 500

/** [MQTT-4.7.2-1] Within a tenant too, a wildcard does not match a topic that begins with `$`. */
const isHidden = ({ settings }: Stream, topic: string): boolean =>
  topic.includes("/$") &&
  settings?.filters.some((one) => matchesName(one, topic) && hidingTenant(one, topic) === undefined) !== true

export class TenantStreams {
  /** The settings with `per_tenant`. Their filters lack the mount point. */
  declared: ReadonlyArray<StreamSettings> = []
  /** The size of all parts at their last check. */
  bytes = 0
  /** The streams that the last second has checked. */
  checked: ReadonlyArray<Stream> = []
  private workers = 1
  private readonly parts: StreamParts
  private readonly tenants: StreamTenants
  private readonly wholeOf: (name: string) => Stream
  private readonly byName = new Map<string, Stream>()
  private readonly byTenant = new Map<TenantKey, Map<string, Stream>>()
  private readonly countedBytes = new Map<Stream, number>()
  private readonly bytesOfWholes = new Map<string, number>()
  /** The sizes of the heads, in the order of their last messages. */
  private readonly heads = new Map<Stream, number>()
  private headBytes = 0
  /** The streams that have got a message in this second. */
  private readonly active = new Set<Stream>()
  /** The streams with messages that no batch has: those that may wait, the oldest first, and those that may not. */
  private readonly gathering = new Set<Stream>()
  private readonly hurried = new Set<Stream>()
  private sweep: Iterator<Stream, undefined> = this.byName.values()
  private readonly subscribers = new Map<string, Subscriber>()

  /** `wholeOf` returns the declared stream. */
  constructor(parts: StreamParts, tenants: StreamTenants, wholeOf: (name: string) => Stream) {
    this.parts = parts
    this.tenants = tenants
    this.wholeOf = wholeOf
  }

  get size(): number {
    return this.byName.size
  }

  values(): Iterable<Stream> {
    return this.byName.values()
  }

  find(name: string): Stream | undefined {
    return this.byName.get(name)
  }

  /** The tenants that have history on this node. Some may be removed. */
  keys(): Iterable<TenantKey> {
    return this.byTenant.keys()
  }

  of(tenant: TenantKey): ReadonlyArray<Stream> {
    return [...this.byTenant.get(tenant)?.values() ?? []]
  }

  /** The history that this node stores for a tenant. */
  bytesOf(tenant: TenantKey): number {
    return sumOf(this.of(tenant), ({ bytes }) => bytes)
  }

  /** The parts of a declared stream. */
  partsOf(whole: string): ReadonlyArray<Stream> {
    return this.hasParts(whole) ? [...this.byName.values()].filter(({ shownName }) => shownName === whole) : []
  }

  hasParts(whole: string): boolean {
    return this.bytesOfWholes.has(whole)
  }

  /** The size of the parts of a declared stream at their last check. */
  bytesOfParts(whole: string): number {
    return this.bytesOfWholes.get(whole) ?? 0
  }

  /** The streams that a tenant can read, with their internal names and full filters. */
  settingsOf(tenant: TenantKey): ReadonlyArray<StreamSettings> {
    return streamsOfTenant(this.declared, this.tenants, tenant)
  }

  /** Like `find`, but it begins the part of a present tenant. So a reader can wait for the first message. */
  open(name: string): Stream | undefined {
    const tenant = tenantOfStream(name)
    if (tenant === undefined) return undefined
    const isDeclared = this.tenants.isCurrent(tenant) && this.declared.some((one) => one.name === shownStream(name))
    const stream = isDeclared ? this.streamOf(name, tenant) : this.byName.get(name)
    if (stream !== undefined && stream.settings === undefined) this.declare(stream, tenant)
    return stream
  }

  /** Makes the stream if this node does not know it. The next second checks it. */
  streamOf(name: string, tenant: TenantKey): Stream {
    const stream = getOrInsert(this.byName, name, () => {
      const made = new Stream(name, this.parts, this.wholeOf(shownStream(name)))
      getOrInsert(this.byTenant, tenant, () => new Map()).set(made.shownName, made)
      this.count(made, 0)
      return made
    })
    this.active.add(stream)
    return stream
  }

  apply(declared: ReadonlyArray<StreamSettings>, workers: number): void {
    const isSame = workers === this.workers && JSON.stringify(declared) === JSON.stringify(this.declared)
    this.declared = declared
    this.workers = workers
    if (!isSame) { for (const tenant of this.byTenant.keys()) this.follow(tenant) }
  }

  /** Call it when the quotas of the tenant have changed, or when it is removed. */
  follow(tenant: TenantKey): void {
    for (const stream of this.of(tenant)) this.declare(stream, tenant)
  }

  private declare(stream: Stream, tenant: TenantKey): void {
    const settings = this.settingsOf(tenant).find(({ name }) => name === stream.name)
    if (settings === undefined) stream.settings = undefined
    else stream.declare(settings, this.workers)
  }

  // --- new messages ------------------------------------------------------------------------------------------------

  subscriberOf({ clientId, durable, name }: Stream): Subscriber {
    return getOrInsert(this.subscribers, name, () => ({
      clientId: `${clientId}:tenants`,
      connected: true,
      durable,
      deliver: (message) => this.deliver(name, message)
    }))
  }

  private deliver(whole: string, message: Message): void {
    const tenant = this.tenants.keyOf(tenantOfTopic(message.topic) ?? "")
    if (tenant === undefined || this.parts.isRemoved(message)) return
    const known = this.byTenant.get(tenant)?.get(whole)
    const stream = known?.settings === undefined ? this.open(tenantStreamName(whole, tenant)) : known
    if (stream === undefined || isHidden(stream, message.topic)) return
    this.active.add(stream)
    this.gathering.add(stream)
    stream.deliver(message)
  }

  hurry({ row }: StreamLog): void {
    const stream = this.byName.get(row.stream)
    if (stream !== undefined) this.hurried.add(stream)
  }

  /** See `Journal.beforeBatch`. */
  recordRuns(needsAll: boolean): boolean {
    if (this.gathering.size + this.hurried.size === 0) return false
    for (const stream of this.hurried) if (!stream.recordRun(needsAll)) this.gathering.delete(stream)
    this.hurried.clear()
    for (const stream of this.gathering) {
      if (stream.recordRun(needsAll)) return true
      this.gathering.delete(stream)
    }
    return false
  }

  // --- old messages ------------------------------------------------------------------------------------------------

  onSecond(): void {
    const due = new Set(this.active)
    for (let left = Math.min(sweptPerSecond, this.byName.size); left > 0; left--) {
      const { value } = this.sweep.next()
      if (value === undefined) this.sweep = this.byName.values()
      else due.add(value)
    }
    for (const stream of due) this.check(stream)
    this.active.clear()
    this.checked = [...due]
    let left = sealedPerSecond
    for (const stream of this.heads.keys()) {
      if (this.headBytes <= maxHeadBytes || left-- === 0) break
      stream.freeHead()
      this.recount(stream)
    }
  }

  private check(stream: Stream): void {
    if (this.byName.get(stream.name) !== stream) return
    stream.expire()
    if (this.active.has(stream)) this.countHead(stream, 0)
    // A head takes over the buffer of an earlier one.
    else if (this.heads.has(stream) && stream.headBytes === 0) stream.freeHead()
    this.recount(stream)
    if (stream.settings === undefined && stream.logs.size + stream.readers === 0) this.forget(stream)
  }

  /** Call it after messages of the stream were deleted. */
  recount(stream: Stream): void {
    if (this.byName.get(stream.name) !== stream) return
    this.count(stream, stream.bytes)
    this.countHead(stream, Math.max(stream.headBytes, Number(this.active.has(stream))))
  }

  private count(stream: Stream, bytes: number): void {
    const added = bytes - (this.countedBytes.get(stream) ?? 0)
    this.countedBytes.set(stream, bytes)
    this.bytesOfWholes.set(stream.shownName, this.bytesOfParts(stream.shownName) + added)
    this.bytes += added
  }

  private countHead(stream: Stream, bytes: number): void {
    this.headBytes += bytes - (this.heads.get(stream) ?? 0)
    if (bytes === 0) this.heads.delete(stream)
    else this.heads.set(stream, bytes)
  }

  /** Call it when the stream has no logs any more. */
  forget(stream: Stream): void {
    const { name, shownName, tenant } = stream
    if (tenant === undefined || this.byName.get(name) !== stream) return
    this.count(stream, 0)
    this.countHead(stream, 0)
    this.countedBytes.delete(stream)
    this.byName.delete(name)
    this.byTenant.get(tenant)?.delete(shownName)
    if (this.byTenant.get(tenant)?.size === 0) this.byTenant.delete(tenant)
    if (this.bytesOfParts(shownName) > 0) return
    for (const other of this.byName.values()) if (other.shownName === shownName) return
    this.bytesOfWholes.delete(shownName)
  }
}
