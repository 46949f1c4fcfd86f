// Reads the prefix `$delayed/SECONDS/` of a topic. Pure.
import type { TopicError } from "../../config/TopicTemplate.ts"

export const delayedPrefix = "$delayed/"

/** About 497 days. As in EMQX, this number and greater ones are a Unix time. */
const unixTimeFrom = 42_949_670

export interface DelayedTopic {
  readonly topic: string
  /** Undefined: the topic has no prefix, and the message is published at once. */
  readonly delayMillis: number | undefined
}

/** Removes the prefixes of the topic and adds up their delays. `now` is the time of the system clock in ms. */
export const splitDelay = (given: DelayedTopic, now: number): DelayedTopic | TopicError => {
  let { delayMillis, topic } = given
  while (topic.startsWith(delayedPrefix)) {
    const [prefix, digits] = /^\$delayed\/(\d+)\/(?!$)/.exec(topic) ?? []
    if (prefix === undefined) return { error: "expected $delayed/SECONDS/TOPIC with a whole number of seconds" }
    const seconds = Number(digits)
    const millis = seconds < unixTimeFrom ? seconds * 1_000 : seconds * 1_000 - now
    // A time that has just passed is due at once. A time long ago is a delay that is too long.
    delayMillis = (delayMillis ?? 0) + Math.max(0, millis)
    if (Math.max(delayMillis, -millis) > unixTimeFrom * 1_000) {
      return { error: `expected fewer than ${unixTimeFrom} seconds, or a Unix time in seconds within 497 days` }
    }
    topic = topic.slice(prefix.length)
  }
  return { topic, delayMillis }
}
