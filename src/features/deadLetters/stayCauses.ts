// Why letters stay after a resend. Pure.

export const stayCauses = [
  "no_session",
  "other_user",
  "denied",
  "qos_0",
  "expired",
  "replaced",
  "in_doubt",
  "not_taken"
] as const
export type StayCause = (typeof stayCauses)[number]

export const stayTexts: Readonly<Record<StayCause, string>> = {
  no_session: "the receiver has no persistent session, or the group has no member",
  other_user: "another user has the session now",
  denied: "the access rules deny the topic to the receiver, or its rights are not known until it connects",
  qos_0: "the receiver now subscribes with QoS 0",
  expired: "the Message Expiry Interval or the max_age of the bridge has passed",
  replaced: "the receiver has a newer message of the topic, and queue.latest_only keeps only the latest",
  in_doubt: "the receiver may have got a message with QoS 2 already, or a newer one on a topic of queue.latest_only",
  not_taken: "the message rule is not running, or the Kafka source has not kept the record or cannot publish it"
}
