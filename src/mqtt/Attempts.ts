// The failed deliveries of a job of a shared group. They belong to the origin of its message, so they follow the job into
// the store and to other nodes, and no client sees or sets them. Pure.

/** "suspect": other jobs were in flight too, so this one may not be the cause. The others appear in dead letters. */
const reasons = ["suspect", "disconnected", "timeout", "rejected"] as const

export interface Attempts {
  readonly count: number
  /** Why the last one failed. */
  readonly reason: (typeof reasons)[number]
  /** The length of the last member's mount point. -1: the topic lies outside of it. */
  readonly mountLength: number
}

export const attemptReason = (text: string | undefined): Attempts["reason"] =>
  reasons.find((one) => one === text) ?? "suspect"

/** It has the form of a message rule, so no client can have it. */
const prefix = "rule:$job "
/** The longest client id leaves no room for the attempts. */
const maxPublisherLength = 4_096

/** A forwarded message has one text for its publisher and its attempts, as "rule:$job 2 timeout 0 sensor-7". */
export const joinAttempts = (publisher: string, attempts: Attempts | undefined): string =>
  attempts === undefined
    ? publisher
    : `${prefix}${attempts.count} ${attempts.reason} ${attempts.mountLength} ${publisher.slice(0, maxPublisherLength)}`

/** Returns undefined if the text is only a publisher. */
export const splitAttempts = (
  text: string
): { readonly publisher: string; readonly attempts: Attempts } | undefined => {
  if (!text.startsWith(prefix)) return undefined
  const [, count, reason, mountLength, ...words] = text.split(" ")
  return {
    publisher: words.join(" "),
    attempts: { count: Number(count), reason: attemptReason(reason), mountLength: Number(mountLength) }
  }
}
