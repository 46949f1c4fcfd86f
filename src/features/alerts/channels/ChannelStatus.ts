// The state of a channel on one node, for the API and the metrics.
import { counter, type Family, gauge } from "../../../metrics/Family.ts"

/** The times are in ms since 1970. */
export interface ChannelStatus {
  readonly name: string
  /** Why the channel takes no notification now. */
  readonly error: string | null
  readonly failing_since: number | null
  readonly retry_at: number | null
  /** The last notification of any node. */
  readonly last_sent_at: number | null
  /** The begins and ends of alerts, and the results of message rules, that the channel has not got yet. */
  readonly waiting: number
  /** Notifications and failed attempts of this node since its start. */
  readonly sent: number
  readonly failed: number
}

export const channelFamilies = (channels: ReadonlyArray<ChannelStatus>): ReadonlyArray<Family> => {
  if (channels.length === 0) return []
  const each = (value: (status: ChannelStatus) => number) =>
    channels.map((status) => [{ channel: status.name }, value(status)] as const)
  return [
    counter("notifications_sent_total", "Notifications that the channel has taken.", each(({ sent }) => sent)),
    counter("notifications_failed_total", "Failed attempts to send a notification.", each(({ failed }) => failed)),
    gauge(
      "channel_failing",
      "1 while the channel takes no notification, else 0.",
      each(({ error }) => Number(error !== null)),
      "each"
    )
  ]
}
