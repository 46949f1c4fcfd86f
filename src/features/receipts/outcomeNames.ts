// The outcomes of a receiver, and the statuses of a receipt. `emqttd ctl` needs them without the schemas of the API.
export const outcomes = [
  "acknowledged",
  "sent",
  "in_flight",
  "queued",
  "replaced",
  "cancelled",
  "lost",
  "unknown"
] as const

export const statuses = [
  "acknowledged",
  "waiting",
  "unconfirmed",
  "replaced",
  "cancelled",
  "lost",
  "no_subscribers"
] as const
