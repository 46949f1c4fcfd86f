// Finds topic mappings of bridges that would send messages in a loop. Pure; used only by bridgeErrors.
import { intersection, overlaps } from "../mqtt/topicRelations.ts"
import type { BridgeTopic } from "./sections/bridges.ts"

const isIncoming = ({ direction }: BridgeTopic): boolean => direction !== "out"
const isOutgoing = ({ direction }: BridgeTopic): boolean => direction !== "in"

/**
 * Applies a mapping to the topics that match `topics`, and returns the result. Returns undefined if it applies to none.
 */
const carried = (topics: string | undefined, filter: string, from: string, to: string): string | undefined => {
  const own = topics === undefined ? undefined : intersection(topics, from + filter)
  // "a/#" also matches "a", which does not begin with the prefix "a/".
  return own?.startsWith(from) ? to + own.slice(from.length) : undefined
}

/** If a message still comes back after this number of rounds, it would loop for ever. */
const rounds = 4

/** Returns true if the remote's messages would loop for ever: in through one mapping and out through the other. */
const returns = (incoming: BridgeTopic, outgoing: BridgeTopic): boolean => {
  let remote: string | undefined = incoming.remotePrefix + incoming.filter
  for (let round = 0; round < rounds && remote !== undefined; round++) {
    const local = carried(remote, incoming.filter, incoming.remotePrefix, incoming.localPrefix)
    remote = carried(local, outgoing.filter, outgoing.localPrefix, outgoing.remotePrefix)
  }
  return remote !== undefined && intersection(remote, incoming.remotePrefix + incoming.filter) !== undefined
}

/** Returns the numbers of the incoming mappings of `a` whose messages `b` sends back to the same remote broker. */
export const loopsBetween = (
  a: ReadonlyArray<BridgeTopic>,
  b: ReadonlyArray<BridgeTopic>
): ReadonlyArray<number> => {
  const outgoing = b.filter(isOutgoing).map((topic) => ({ topic, local: topic.localPrefix + topic.filter }))
  return a.flatMap((topic, index) => {
    if (!isIncoming(topic)) return []
    const mine = topic.localPrefix + topic.filter
    // Most pairs have nothing in common, and this comparison is much faster.
    return outgoing.some((one) => overlaps(mine, one.local) && returns(topic, one.topic)) ? [index] : []
  })
}
