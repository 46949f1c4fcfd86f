// Counts what one bridge sends, gets and drops.
import { bridgeZone } from "../../config/sessionIds.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { qos0Dropped, raisedBeside } from "../../metrics/generalAlerts.ts"
import { Histogram } from "../../metrics/Histogram.ts"
import type { Message } from "../../mqtt/Message.ts"
import { bridgeDropped, bridgeLimited } from "./alerts.ts"
import type { BridgeDrop } from "./BridgeStatus.ts"

/** The limit of remembered warnings. Further ones repeat with each connection. */
const maxRemembered = 1_000
/** The shortest time between two measured acks, in ms. It keeps the cost from growing with the load. */
const measurePauseMillis = 10

export class BridgeTally {
  messagesOut = 0
  messagesIn = 0
  reconnects = 0
  /** The sessions of the bridge also count their drops here. */
  readonly dropped: { [Reason in BridgeDrop]?: number }
  /** Samples of the time from a PUBLISH with QoS 1 or 2 to the first ack of the remote broker. */
  readonly ackTimes = new Histogram()
  private measuredAt = 0
  private readonly name: string
  private readonly log: EventLog
  private readonly logged = new Set<string>()

  constructor(name: string, log: EventLog, dropped: { [Reason in BridgeDrop]?: number } = {}) {
    this.name = name
    this.log = log
    this.dropped = dropped
  }

  /** Returns true if the round trip of this ack should be measured. */
  measures(now: number): boolean {
    if (now - this.measuredAt < measurePauseMillis) return false
    this.measuredAt = now
    return true
  }

  count(drop: BridgeDrop): void {
    this.dropped[drop] = (this.dropped[drop] ?? 0) + 1
  }

  /** The message was going round. The log has one line for the whole loop, and a trace has each message. */
  dropCopy({ publisher, topic }: Message): void {
    this.count("loop")
    this.log.history.droppedFrom(publisher, topic, `it goes round in a loop over the bridge ${this.name}`)
  }

  /**
   * `why` says what is wrong and names the setting or the limit of the remote broker. `qos` is the one at which the
   * message was owed. Without it the drop is wanted, and raises no alert.
   */
  drop(drop: BridgeDrop, { qos, topic }: { readonly topic: string; readonly qos?: number }, why: string): void {
    this.count(drop)
    if (qos !== undefined && !topic.startsWith("$SYS/")) {
      if (qos > 0) this.log.alerts.report(bridgeDropped, this.name, why)
      else this.log.alerts.report(qos0Dropped, bridgeZone(this.name), why)
    }
    this.log.about(`${this.name} ${drop} ${topic}`, "warning", "bridge: message dropped", {
      bridge: this.name,
      topic,
      reason: why
    }, raisedBeside)
  }

  /** For a property of the remote broker that each connection finds again. */
  warnOnce(message: string, fields: Record<string, string | number>): void {
    if (this.isNew(message + JSON.stringify(fields))) {
      this.log.warning(message, { bridge: this.name, ...fields }, bridgeLimited)
    }
  }

  private isNew(key: string): boolean {
    if (this.logged.has(key)) return false
    if (this.logged.size < maxRemembered) this.logged.add(key)
    return true
  }
}
