// Counts what one bridge sends, gets and drops.
import { bridgeZone } from "../../config/sessionIds.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { qos0Dropped, raisedBeside } from "../../metrics/generalAlerts.ts"
import { Histogram } from "../../metrics/Histogram.ts"
import { maxVisits } from "../../mqtt/bridgeMark.ts"
import type { Message } from "../../mqtt/Message.ts"
import { bridgeDropped, bridgeLimited } from "./alerts.ts"
import type { BridgeDrop } from "./BridgeStatus.ts"

/** The limit of remembered warnings. Further ones repeat with each connection. */
const maxRemembered = 1_000
/** The shortest time between two measured acks, in ms. It keeps the cost from growing with the load. */
const measurePauseMillis = 10
/** An alert shows so many characters of a topic. */
const longestTopic = 200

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

  /** The mark of a message shows that this broker has had it. A true duplicate is no loss. */
  dropRepeated(message: Message): void {
    const { hops = 0, visits = [] } = message.mark?.trail ?? {}
    if (visits.length - hops < maxVisits - 1) return this.count("duplicate")
    this.dropIncoming("loop", message, "it goes round in a loop that changes its topic")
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
    this.logDrop(drop, topic, why)
  }

  /**
   * The bridge gives up a message of the remote broker, which does not send it again. `why` is as for `drop`. A limit
   * that the operator has set to keep such messages out raises only a warning.
   */
  dropIncoming(
    drop: BridgeDrop,
    { publisher, qos, topic }: Pick<Message, "publisher" | "qos" | "topic">,
    why: string
  ): void {
    const { log, name } = this
    this.count(drop)
    log.history.droppedFrom(publisher, topic, why)
    const shown = topic.length > longestTopic ? `${topic.slice(0, longestTopic).toWellFormed()}…` : topic
    const detail = `the remote broker sent a message on ${shown}, but ${why}`
    if (drop === "loop" || drop === "denied") log.alerts.report(bridgeLimited, name, `It drops messages: ${detail}`)
    else if (qos > 0) log.alerts.report(bridgeDropped, name, detail)
    else log.alerts.report(qos0Dropped, bridgeZone(name), detail)
    this.logDrop(drop, topic, `the remote broker sent it, but ${why}`)
  }

  private logDrop(drop: BridgeDrop, topic: string, why: string): void {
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
