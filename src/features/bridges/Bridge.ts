// One bridge of the settings with its connections. Each connection has a session of its own, so there is a queue for
// each.
import { RateMeter } from "../../base/std/RateMeter.ts"
import { queuedBytesOf } from "../../broker/consumer/WaitingMessages.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Message } from "../../mqtt/Message.ts"
import { bridgeQueueNearlyFull } from "./alerts.ts"
import type { BridgeConnections } from "./BridgeConnections.ts"
import type { BridgeHistory } from "./history/BridgeHistory.ts"
import type { BridgeStatus, QueueLimit } from "./BridgeStatus.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import type { BridgeSettings } from "./settings/bridges.ts"
import type { RemoteValues } from "./states/RemoteValues.ts"
import type { LoopWatch } from "./topics/LoopWatch.ts"

interface BridgeParts extends Pick<Bridge, "connections" | "history" | "loops" | "settings" | "tally" | "values"> {
  readonly log: EventLog
}

const lastTenSeconds = { intervals: 10, shortestMillis: 0, ageMillis: 1_000 }
/** Shares of a queue limit. The gap between them keeps the warning from switching on and off (hysteresis). */
const warning = { beginsAt: 0.8, endsBelow: 0.7 }

export class Bridge {
  settings: BridgeSettings
  readonly tally: BridgeTally
  loops: LoopWatch
  readonly values: RemoteValues
  readonly connections: BridgeConnections
  readonly history: BridgeHistory
  /** Set if an operator has started or stopped the bridge. Undefined: the settings decide. */
  ordered: "started" | "stopped" | undefined = undefined
  node: string | undefined = undefined
  private readonly log: EventLog
  private readonly nearlyFull = new Set<QueueLimit>()
  private readonly out = new RateMeter(lastTenSeconds)
  private readonly in = new RateMeter(lastTenSeconds)

  constructor({ connections, history, log, loops, settings, tally, values }: BridgeParts) {
    this.settings = settings
    this.tally = tally
    this.loops = loops
    this.values = values
    this.connections = connections
    this.history = history
    this.log = log
  }

  get isWanted(): boolean {
    return this.ordered === undefined ? this.settings.start !== "manual" : this.ordered === "started"
  }

  /** A local message is about to replace this retained one, which may be from the remote broker. */
  onReplaced(retained: Message): void {
    const parts = this.connections.all[0]?.parts
    if (parts?.clientId === retained.publisher && !parts.mappings.isTwoWay(retained.topic)) {
      this.values.replace(retained)
    }
  }

  /** Called once a second. */
  measure(now: number): void {
    this.out.take(this.tally.messagesOut, now)
    this.in.take(this.tally.messagesIn, now)
    this.connections.all[0]?.checkStatus()
    const sessions = this.connections.all.flatMap(({ session }) => session ?? [])
    this.checkQueues("queue_messages", sessions.map(({ pending }) => pending), this.settings.queueMessages)
    this.checkQueues("queue_bytes", sessions.map(queuedBytesOf), this.settings.queueBytes)
  }

  /** Warns before the bridge loses messages. The limit holds for the queue of each connection. */
  private checkQueues(limit: QueueLimit, sizes: ReadonlyArray<number>, allowed: number): void {
    const { log, nearlyFull, settings: { name } } = this
    const reached = Math.max(0, ...sizes)
    const share = reached / allowed
    if (nearlyFull.has(limit) ? share >= warning.endsBelow : share < warning.beginsAt) return
    const fields = { bridge: name, limit: `bridges.${name}.${limit}`, reached, allowed }
    if (nearlyFull.delete(limit)) return log.info("bridge: its queue has room again", fields)
    nearlyFull.add(limit)
    log.warning("bridge: its queue is nearly full", fields, bridgeQueueNearlyFull)
  }

  status(node: string | undefined): BridgeStatus {
    const { ackTimes, dropped, messagesIn, messagesOut, reconnects } = this.tally
    return {
      name: this.settings.name,
      node,
      clientId: this.connections.all[0]?.parts.remoteClientId ?? "",
      connections: this.connections.all.map((connection) => connection.status),
      messagesIn,
      messagesOut,
      inPerSecond: this.in.perSecond,
      outPerSecond: this.out.perSecond,
      reconnects,
      dropped: { ...dropped },
      nearlyFull: [...this.nearlyFull],
      ackTimes
    }
  }
}
