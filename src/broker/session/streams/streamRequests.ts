// Recognises the filters of a SUBSCRIBE that read a stream. Such a request gets a bookmark and goes on with its inner
// filter, so access rules, mount points and plugins check it like any other subscription. Plain functions.
// The name of a stream grants nothing.
import { tenantOfSession } from "../../../config/sessionIds.ts"
import type { StreamSettings } from "../../../config/Settings.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import type { StreamRequest, Subscribe, SubscriptionRequest } from "../../../mqtt/Packet.ts"
import { parseSharedFilter, validateTopicFilter } from "../../../mqtt/Topic.ts"
import { commonFilter } from "../../../mqtt/topicRelations.ts"
import type { StreamBookmark, Subscription } from "../../router/Subscription.ts"
import type { StreamDirectory } from "../../stream/StreamDirectory.ts"
import { forever, isStreamFilter, parseRange, parseStreamFilter, startForms } from "../../stream/streamFilter.ts"
import type { Streams } from "../../stream/Streams.ts"
import { shownStream } from "../../stream/tenantStreamNames.ts"
import { mountedFilter } from "../mountpoint.ts"
import type { SessionServices } from "../SessionServices.ts"

/** With this user property, an MQTT 5 client of EMQX gives the start. */
const offsetProperty = "stream-offset"

interface Reader {
  readonly mountpoint: string
  readonly subject: { readonly tenant?: TenantKey | undefined }
}

/** An administrator subscribes for a session with full topics. The streams are still those of its tenant. */
export const fullTopicsOf = (sessionId: string): Reader => ({
  mountpoint: "",
  subject: { tenant: tenantOfSession(sessionId) }
})

/** The prefixes are special only if a stream is declared. */
export const withStreamRequests = (
  { settings, streams }: Pick<SessionServices, "settings" | "streams">,
  client: Reader,
  packet: Subscribe
): Subscribe => {
  if (!hasStreams(streams, client.subject.tenant)) return packet
  const offset = packet.userProperties.find(([name]) => name === offsetProperty)?.[1]
  const known = { settings, streams, now: streams.parts.now() }
  return { ...packet, subscriptions: packet.subscriptions.map((one) => withStreamRequest(known, client, one, offset)) }
}

interface KnownStreams extends Pick<SessionServices, "settings"> {
  readonly streams: StreamDirectory
  /** In ms since 1970. */
  readonly now: number
}

export const withStreamRequest = (
  known: KnownStreams,
  client: Reader,
  request: SubscriptionRequest,
  offset?: string
): SubscriptionRequest => {
  const written = request.topicFilter
  if (!hasStreams(known.streams, client.subject.tenant) || !isStreamFilter(parseSharedFilter(written)?.filter ?? "")) {
    return request
  }
  const found = findStream(known, client, written, offset)
  const topicFilter = mountedFilter(known.settings, client.mountpoint, written)
  return "error" in found
    ? { ...request, streamError: found.error }
    : { ...request, topicFilter: found.filter, stream: { name: found.name, range: found.range, topicFilter } }
}

type Found = (Pick<StreamRequest, "name" | "range"> & { readonly filter: string }) | { readonly error: string }

/** A tenant cannot tell whether the operator has streams of its own. */
export const hasStreams = ({ declared }: StreamDirectory, tenant: TenantKey | undefined): boolean =>
  declared.length > 0 && (tenant === undefined || declared.some(({ isPerTenant }) => isPerTenant))

const findStream = (
  { now, streams }: KnownStreams,
  reader: Reader,
  written: string,
  offset: string | undefined
): Found => {
  const { mountpoint, subject: { tenant } } = reader
  const parsed = isStreamFilter(written) ? parseStreamFilter(written) : undefined
  const { filter, name, range = offset ?? "latest" } = parsed ?? {}
  if (parsed === undefined || (filter !== undefined && parseSharedFilter(filter)?.filter !== filter)) {
    return { error: "the filter is empty, or has $share/, $queue/ or $local/, which cannot read a stream" }
  }
  if (parseRange(range, now) === undefined) {
    return { error: `"${range}" is no start or range. A start is ${startForms}` }
  }
  if (filter !== undefined && !validateTopicFilter(filter)) return { error: "the inner filter is not valid" }
  if (name !== undefined) {
    const named = streams.readableBy(tenant, mountpoint + (filter ?? "")).find((one) => shownStream(one.name) === name)
    if (named === undefined && streams.declared.some((one) => one.isPerTenant && one.name === name)) {
      return { error: `the stream "${name}" needs a filter within one tenant, such as tenants/NAME/#` }
    }
    if (named === undefined) return { error: `there is no stream "${name}"` }
    return { name: named.name, range, filter: filter ?? wholeStream(named, mountpoint) }
  }
  if (filter === undefined) return { error: "$s/START/ needs a topic filter" }
  const [stream, other] = streams.candidatesFor(mountpoint + filter, tenant)
  if (stream === undefined) return { error: "no stream keeps these topics" }
  if (other !== undefined) return { error: "several streams keep a part of these topics; name one with $stream/NAME" }
  return { name: stream.name, range, filter }
}

/** The filter as the client would write it. It is narrow, so that a client with rights for these topics may read. */
const wholeStream = ({ filters }: StreamSettings, mountpoint: string): string => {
  const common = filters.reduce(commonFilter)
  return common.startsWith(mountpoint) && common !== mountpoint ? common.slice(mountpoint.length) : "#"
}

// --- bookmarks -------------------------------------------------------------------------------------------------------
// Gives a new subscription its bookmark in a stream, and turns it into the text of a stored subscription and back.

/** The limit for the subscriptions of one session that read streams. */
export const maxStreamSubscriptions = 100

/** Many clients subscribe again after each reconnect. They go on at their position, unless they ask for another start. */
export const bookmarkFor = (
  streams: Streams,
  { name, range }: StreamRequest,
  previous: StreamBookmark | undefined
): StreamBookmark => {
  // A reader of a renamed stream reads its rest first (StreamReaders.ts).
  const isRemoved = !streams.declared.some((stream) => stream.name === shownStream(previous?.name ?? ""))
  if (previous?.range === range && (previous.name === name || isRemoved)) return previous
  const { start, until } = parseRange(range, streams.parts.now()) ?? { start: { _tag: "Latest" }, until: forever }
  return { name, range, until, position: streams.positionAt(name, start, until).toString() }
}

/** Only the filter may have spaces, so it comes last. */
export const writeBookmark = ({ name, position, range, until }: StreamBookmark, filter: string): string =>
  [name, encodeURIComponent(range), until, position, filter].join(" ")

export const readBookmark = (text: string): Pick<Subscription, "filter" | "stream"> => {
  const [name = "", range = "", until = "", position = "", ...filter] = text.split(" ")
  return {
    filter: filter.join(" "),
    stream: { name, range: decodeURIComponent(range), until: Number(until), position }
  }
}
