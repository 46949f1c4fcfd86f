// Finds the stream that keeps a topic, and says how to get one if there is none.
import type { ListedStream } from "../../manage/streams/api.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { matches } from "../../mqtt/Topic.ts"
import { mayUse } from "../state/api.ts"
import { goToNew } from "../state/route.ts"
import { texts } from "../texts.ts"

/** Chooses the stream with the oldest messages, if several keep the topic. */
export const streamOf = (streams: ReadonlyArray<ListedStream>, topic: string): ListedStream | undefined =>
  streams.filter(({ filters }) => filters.some((filter) => matches(filter, topic)))
    .sort((one, other) => (one.oldest_at ?? Number.MAX_VALUE) - (other.oldest_at ?? Number.MAX_VALUE))[0]

/** The history of Sparkplug B needs the births too. */
const filterFor = (topic: string): string =>
  sparkplugTopic(topic)?.birthTopic.replace(/(spBv1\.0\/[^/]+)\/[ND]BIRTH\//, "$1/+/") ?? topic

export const KeepHistory = ({ topic }: { readonly topic: string }) =>
  mayUse("PATCH", "config")
    ? <button onClick={() => goToNew("streams", filterFor(topic))}>{texts.values.keepHistory}</button>
    : null
