// Remembers how recent the last message is that each receiver has got on a topic of `queue.latest_only`, so that a resend
// brings it no older one. An observer. It is only in memory and forgets the oldest entries, but knows what it lacks.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { fnv1a } from "../../base/std/hash.ts"
import { isLatestOnly } from "../../broker/session/outgoing/LatestOnly.ts"
import { tenantOfTopic } from "../../config/tenantNames.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Message } from "../../mqtt/Message.ts"

const maxEntries = 100_000
/** A longer key is replaced by its hash, which bounds the memory of an entry. */
const longestKey = 256

const keyOf = (sessionId: string, topic: string): string | number => {
  const key = `${sessionId}\0${topic}`
  return key.length > longestKey ? fnv1a(key) : key
}

export class SentValues {
  /** The start of the node, or the last change of the filters. */
  watchedSince = -Infinity
  private readonly node: Parts<"currentSettings">
  private readonly capacity: number
  /** The time of the newest forgotten entry of each tenant. */
  private readonly forgotten = new Map<string | undefined, number>()
  private readonly last: BoundedMap<string | number, { readonly at: number; readonly tenant: string | undefined }>

  constructor(node: Parts<"currentSettings">, capacity = maxEntries) {
    this.node = node
    this.capacity = capacity
    this.last = new BoundedMap(Infinity, (_, { tenant }) => tenant)
  }

  delivered(sessionId: string, { receivedAt, topic }: Message): void {
    if (!isLatestOnly(this.node.currentSettings.queue.latestOnly, topic)) return
    const at = Math.max(receivedAt, this.newestAt(sessionId, topic))
    this.last.set(keyOf(sessionId, topic), { at, tenant: tenantOfTopic(topic) })
    for (const key of this.last.size > this.capacity ? this.last.surplus(this.capacity) : []) {
      const { at = -Infinity, tenant } = this.last.get(key) ?? {}
      this.forgotten.set(tenant, Math.max(at, this.forgotten.get(tenant) ?? at))
      this.last.delete(key)
    }
  }

  knowsAllAfter({ receivedAt, topic }: Message): boolean {
    return receivedAt >= Math.max(this.watchedSince, this.forgotten.get(tenantOfTopic(topic)) ?? -Infinity)
  }

  newestAt(sessionId: string, topic: string): number {
    return this.last.get(keyOf(sessionId, topic))?.at ?? -Infinity
  }
}
