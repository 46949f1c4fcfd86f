// The parts of the management API that have to watch the node from its start. All others wait for the first request.
import { ClientEvents, type EventInfo } from "../../metrics/ClientEvents.ts"
import { processMetrics } from "../metrics/processMetrics.ts"
import { Curves } from "../overview/Curves.ts"
import { LoadRecorder } from "../overview/LoadRecorder.ts"
import { readFigures } from "../overview/readFigures.ts"
import { oncePerNode } from "./ManagedNode.ts"

/** The broker calls this when it has started. */
export const recordersOf = oncePerNode((node) => {
  const { log, scheduler, settings } = node.services
  const lost = new LostConnections()
  // A history can have only one follower. So traces follow a second history, which keeps no events.
  const traced = new ClientEvents({ ...settings.history, clients: 0 }, scheduler.clock.now)
  log.history.follower = {
    onEvent: (clientId, address, info) => {
      lost.add(clientId, address, info, scheduler.now)
      traced.follower?.onEvent(clientId, address, info)
    }
  }
  const startedAt = scheduler.refresh()
  const curves = new Curves(scheduler.clock, log)
  const load = new LoadRecorder(node.services, curves, () => readFigures(node))
  return { startedAt, curves, load, lost, traced, metrics: processMetrics(node) }
})

export interface LostConnection {
  readonly at: number
  /** "" if the client has sent none, or a very long one. */
  readonly clientId: string
  /** This is "" if the address is only in `info.peer`. */
  readonly address: string
  readonly info: EventInfo
}

const capacity = 1_000
const longestClientId = 256

/**
 * The last connections that were refused or have ended without DISCONNECT, and other events with advice. They show who
 * keeps reconnecting, and which addresses are not let in.
 * Invariant: the ring has a fixed size and stores no long client id.
 */
export class LostConnections {
  private readonly ring: Array<LostConnection> = []
  private next = 0

  add(clientId: string, address: string, info: EventInfo, at: number): void {
    const isLost = info.event === "disconnected" && info.reason !== undefined && clientId !== ""
    if ((!isLost && info.event !== "refused" && info.advice === undefined) || info.mayBeProbe === true) return
    this.ring[this.next] = { at, clientId: clientId.length > longestClientId ? "" : clientId, address, info }
    this.next = (this.next + 1) % capacity
  }

  /** The oldest comes first. */
  since(time: number): ReadonlyArray<LostConnection> {
    return [...this.ring.slice(this.next), ...this.ring.slice(0, this.next)].filter(({ at }) => at >= time)
  }
}
