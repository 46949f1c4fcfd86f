// One bridge of the settings with its connections. Each connection has a session of its own, so there is a queue for
// each.
import type { BridgeSettings } from "../config/Settings.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { RateMeter } from "../std/RateMeter.ts"
import type { BridgeConnections } from "./BridgeConnections.ts"
import type { BridgeStatus } from "./BridgeStatus.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import { QueueAlarm } from "./QueueAlarm.ts"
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
