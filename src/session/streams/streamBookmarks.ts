// Gives a new subscription its bookmark in a stream, and turns it into the text of a stored subscription and back.
import type { StreamRequest } from "../../mqtt/Packet.ts"
import type { StreamBookmark, Subscription } from "../../router/Subscription.ts"
import { forever, parseRange } from "../../stream/streamFilter.ts"
import type { Streams } from "../../stream/Streams.ts"

/** The limit for the subscriptions of one session that read streams. */
export const mostStreamSubscriptions = 100

/** Many clients subscribe again after each reconnect. They go on at their position, unless they ask for another start. */
export const bookmarkFor = (
  streams: Streams,
  { name, range }: StreamRequest,
  previous: StreamBookmark | undefined
): StreamBookmark => {
  // A reader of a renamed stream reads its rest first (StreamReaders.ts).
  const isRemoved = !streams.declared.some((stream) => stream.name === previous?.name)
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
