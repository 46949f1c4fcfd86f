// Describes the part of each stream that this node keeps, for the API and for the metrics.
import type { Work } from "../../base/otp/inSlices.ts"
import { sumOf } from "../../base/std/collections.ts"
import type { Stream } from "../../broker/stream/Stream.ts"
import type { Streams } from "../../broker/stream/Streams.ts"
import { shownStream } from "../../broker/stream/tenantStreamNames.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { ListedStream, StreamPart } from "./api.ts"

export const contentOf = ({ bytes, logs, readers }: Stream): Omit<StreamPart, "node"> => {
  const filled = [...logs.values()].filter(({ messages }) => messages > 0)
  const spans = filled.flatMap((
    { head, segments }
  ) => [...segments.filter(({ blocks }) => blocks > 0), ...head.count > 0 ? [head] : []])
  // A segment that has lost its first messages may not know its first time.
  const times = spans.flatMap(({ firstTime, lastTime }) => [firstTime || lastTime, lastTime])
  return {
    messages: sumOf(filled, ({ messages }) => messages),
    bytes,
    oldest_at: times.length === 0 ? null : times.reduce((one, other) => Math.min(one, other)),
    newest_at: times.length === 0 ? null : times.reduce((one, other) => Math.max(one, other)),
    readers
  }
}

type Content = ReturnType<typeof contentOf>

const nothing: Content = { messages: 0, bytes: 0, oldest_at: null, newest_at: null, readers: 0 }

function* totalOf(streams: ReadonlyArray<Stream>): Work<Content> {
  let total = nothing
  for (const stream of streams) {
    const one = contentOf(stream)
    const times = [total.oldest_at, total.newest_at, one.oldest_at, one.newest_at].filter((time) => time !== null)
    total = {
      messages: total.messages + one.messages,
      bytes: total.bytes + one.bytes,
      oldest_at: times.length === 0 ? null : Math.min(...times),
      newest_at: times.length === 0 ? null : Math.max(...times),
      readers: total.readers + one.readers
    }
    yield 10
  }
  return total
}

/**
 * A stream that the settings do not have any more is listed without filters, until its messages have expired. A tenant
 * gets only its own parts.
 */
export function* listStreams(streams: Streams, node: string, tenant?: TenantKey): Work<ReadonlyArray<ListedStream>> {
  const listed: Array<ListedStream> = []
  const own = tenant && streams.ofTenants.settingsOf(tenant)
  for (const stream of streams.all()) {
    const { name, settings } = stream
    const ownLimits = own?.find((one) => shownStream(one.name) === name)
    const parts = tenant === undefined
      ? [stream, ...streams.ofTenants.partsOf(name)]
      : streams.ofTenants.of(tenant).filter(({ shownName }) => shownName === name)
    const limits = tenant === undefined
      ? settings ?? parts.flatMap(({ logs }) => [...logs.values()])[0]?.row
      : ownLimits
    if (limits === undefined) continue
    const content = yield* totalOf(parts)
    listed.push({
      name,
      filters: settings?.filters ?? [],
      ...settings?.isPerTenant === true && { per_tenant: true },
      max_age_seconds: limits.maxAgeMillis === Infinity ? null : limits.maxAgeMillis / 1000,
      max_bytes: limits.maxBytes,
      ...content,
      nodes: [{ node, ...content }]
    })
  }
  return listed
}
