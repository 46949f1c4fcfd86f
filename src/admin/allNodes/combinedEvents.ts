// Merges the events that the nodes have about one client or address, by their times. Pure.
// Invariant: the events of each node keep their order.
import type { ClientEvent, Events } from "../eventsApi.ts"
import type { All } from "../../manage/combining.ts"

/** Within this time, in ms, the clocks of two nodes do not tell which event came first. */
const doubtMillis = 1_000

interface NodeEvents {
  readonly node: string
  /** The events that are not merged yet, oldest first. */
  readonly left: Array<ClientEvent>
  isConnected: boolean
}

const nextAt = ({ left }: NodeEvents): number => left[0]?.at ?? Infinity

const isStarting = ({ left: [next] }: NodeEvents): boolean =>
  next?.event === "connected" || next?.event === "session_arrived"

const isEnding = (one: NodeEvents): boolean =>
  !isStarting(one) &&
  (one.isConnected || ["session_ended", "will_published", "will_denied"].includes(one.left[0]?.event ?? ""))

/** A client has one connection at a time. So if in doubt, an end comes before a start on another node. */
const nextOf = (nodes: ReadonlyArray<NodeEvents>): NodeEvents => {
  const earliest = nodes.reduce((best, one) => nextAt(one) < nextAt(best) ? one : best)
  if (!isStarting(earliest)) return earliest
  return nodes.find((one) => isEnding(one) && nextAt(one) - nextAt(earliest) < doubtMillis) ?? earliest
}

/** Each event gets the name of its node. */
export const combinedEvents = (all: All<Events>): Events => {
  const nodes = all.map(({ events, node }): NodeEvents => ({ node, left: [...events], isConnected: false }))
  const events: Array<ClientEvent> = []
  for (;;) {
    const from = nextOf(nodes)
    const event = from.left.shift()
    if (event === undefined) return { ...all[0], events }
    if (event.event === "connected" || event.event === "disconnected") from.isConnected = event.event === "connected"
    events.push({ ...event, node: from.node })
  }
}
