// Makes rates of messages from counters, each time somebody asks. There is no timer, so it costs nothing when unused.
import type { Counts } from "../../manage/node/api.ts"

interface Sample {
  readonly at: number
  readonly received: number
  readonly sent: number
  readonly dropped: number
}

/** HTTP clients that ask more often than this get rates that are measured from the same start time. */
const shortestMillis = 5_000

const sumOf = (counters: Counts, names: RegExp): number =>
  Object.entries(counters).reduce((sum, [name, count]) => names.test(name) ? sum + count : sum, 0)

export class MessageRates {
  /** The rates are those since `base`. `latest` becomes the next base. */
  private base: Sample | undefined
  private latest: Sample | undefined
  private readonly uptimeMillis: number

  /** The first rates are the average since the start of the broker. */
  constructor(uptimeMillis: number) {
    this.uptimeMillis = uptimeMillis
  }

  /** `now` is a monotonic time in ms. */
  take(counters: Counts, now: number) {
    const sample: Sample = {
      at: now,
      received: sumOf(counters, /^messages_received_qos\d_total$/),
      sent: sumOf(counters, /^messages_sent_qos\d_total$/),
      dropped: sumOf(counters, /^(?:messages_no_subscribers|pubrel_timed_out)_total$/)
    }
    if (this.latest === undefined || now - this.latest.at >= shortestMillis) {
      this.base = this.latest ?? { at: now - this.uptimeMillis, received: 0, sent: 0, dropped: 0 }
      this.latest = sample
    }
    const base = this.base ?? sample
    const seconds = Math.max(1, (now - base.at) / 1_000)
    // The counters are lower if a node of the cluster has restarted.
    const rate = (key: "received" | "sent" | "dropped") => Math.max(0, Math.round((sample[key] - base[key]) / seconds))
    return { received_msg_rate: rate("received"), sent_msg_rate: rate("sent"), dropped_msg_rate: rate("dropped") }
  }
}
