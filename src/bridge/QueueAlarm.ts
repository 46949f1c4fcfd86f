// Warns before a bridge loses messages: when its queue has reached 80 % of a limit in the settings. The log gets one
// line at the beginning and one at the end. The alarm ends at 70 %, so that it does not keep switching on and off.
import type { BridgeSettings } from "../config/Settings.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import type { WaitingSize } from "../consumer/WaitingMessages.ts"

export const queueLimits = ["queue_messages", "queue_bytes"] as const
export type QueueLimit = (typeof queueLimits)[number]

const beginsAt = 0.8
const endsBelow = 0.7

export class QueueAlarm {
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
