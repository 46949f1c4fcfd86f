// One bridge of the settings with its connections. Each connection has a session of its own, so there is a queue for
// each.
import type { BridgeSettings } from "../config/Settings.ts"
import type { WaitingSize } from "../consumer/WaitingMessages.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { RateMeter } from "../std/RateMeter.ts"
import type { BridgeConnections } from "./BridgeConnections.ts"
import type { BridgeStatus, QueueLimit } from "./BridgeStatus.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import type { LoopWatch } from "./topics/LoopWatch.ts"

export interface BridgeParts {
  readonly settings: BridgeSettings
  readonly tally: BridgeTally
  readonly loops: LoopWatch
  readonly connections: BridgeConnections
  readonly log: EventLog
}

const lastTenSeconds = { intervals: 10, shortestMillis: 0, ageMillis: 1_000 }

export class Bridge {
  settings: BridgeSettings
  readonly tally: BridgeTally
  loops: LoopWatch
  readonly connections: BridgeConnections
  /** Set if an operator has started or stopped the bridge. Undefined: the settings decide. */
  ordered: "started" | "stopped" | undefined = undefined
  /** The node that runs it. */
  node: string | undefined = undefined
  private readonly alarm: QueueAlarm
  private readonly out = new RateMeter(lastTenSeconds)
  private readonly in = new RateMeter(lastTenSeconds)

  constructor({ connections, log, loops, settings, tally }: BridgeParts) {
    this.settings = settings
    this.tally = tally
    this.loops = loops
    this.connections = connections
    this.alarm = new QueueAlarm(log)
  }

  get remoteClientId(): string {
    return this.connections.all[0]?.remoteClientId ?? ""
  }

  get isWanted(): boolean {
    return this.ordered === undefined ? this.settings.start !== "manual" : this.ordered === "started"
  }

  /** Called once a second. */
  measure(now: number): void {
    this.out.take(this.tally.messagesOut, now)
    this.in.take(this.tally.messagesIn, now)
    this.alarm.check(this.settings, this.connections.all.map(({ waitingSize }) => waitingSize))
  }

  status(node: string | undefined): BridgeStatus {
    const { ackTimes, dropped, messagesIn, messagesOut, reconnects } = this.tally
    return {
      name: this.settings.name,
      node,
      clientId: this.remoteClientId,
      connections: this.connections.all.map((connection) => connection.status),
      messagesIn,
      messagesOut,
      inPerSecond: this.in.perSecond,
      outPerSecond: this.out.perSecond,
      reconnects,
      dropped: { ...dropped },
      nearlyFull: [...this.alarm.raised],
      ackTimes
    }
  }
}

const beginsAt = 0.8
const endsBelow = 0.7

/**
 * Warns before a bridge loses messages: when its queue has reached 80 % of a limit in the settings. The log gets one
 * line at the beginning and one at the end. The alarm ends at 70 %, so that it does not keep switching on and off.
 */
class QueueAlarm {
  /** The limits that are nearly reached. */
  readonly raised = new Set<QueueLimit>()
  private readonly log: EventLog

  constructor(log: EventLog) {
    this.log = log
  }

  /** `waiting` has one entry for each connection of the bridge. The limits hold for each of them. */
  check({ name, queueBytes, queueMessages }: BridgeSettings, waiting: ReadonlyArray<WaitingSize>): void {
    const most = (sizes: ReadonlyArray<number>): number => Math.max(0, ...sizes)
    this.checkLimit(name, "queue_messages", most(waiting.map(({ queuedMessages }) => queuedMessages)), queueMessages)
    this.checkLimit(name, "queue_bytes", most(waiting.map(({ queuedBytes }) => queuedBytes)), queueBytes)
  }

  private checkLimit(bridge: string, limit: QueueLimit, reached: number, allowed: number): void {
    const isRaised = this.raised.has(limit)
    const share = reached / allowed
    if (isRaised ? share >= endsBelow : share < beginsAt) return
    const fields = { bridge, limit: `bridges.${bridge}.${limit}`, reached, allowed }
    if (isRaised) {
      this.raised.delete(limit)
      this.log.info("bridge: its queue has room again", fields)
    } else {
      this.raised.add(limit)
      this.log.warning("bridge: its queue is nearly full", fields)
    }
  }
}
