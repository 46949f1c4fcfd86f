// Publishes a job that its group has given up, under MOUNTPOINT + TOPIC/GROUP/REASON/ATTEMPTS/ORIGINAL_TOPIC.
// Invariant: the dead letter joins the present batch of the store, in which the caller removes the job.
import { counted } from "../../../base/std/text.ts"
import type { GroupPolicy } from "../../../config/sections/router.ts"
import { tenantOfTopic } from "../../../config/tenantNames.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import { Message } from "../../../mqtt/Message.ts"
import { ProtocolError } from "../../../mqtt/ProtocolError.ts"
import { matches, parseSharedFilter } from "../../../mqtt/Topic.ts"
import { brokerSource, type Source } from "../../publish/Source.ts"
import { jobsDeadLettered } from "../alerts.ts"
import type { SessionServices } from "../SessionServices.ts"

/** It has the form of a message rule, so no client can have it. */
const publisher = "rule:$dead_letter"

/** Only "no_subscriber" can pass without a change of the settings. */
export interface Obstacle {
  readonly code: "no_topic" | "loop" | "out_of_bounds" | "too_large" | "no_subscriber"
  readonly text: string
}

/** `key` names the group. Returns why the dead letter was not published. Then the caller still has the job. */
export const publishDeadLetter = (
  { counters, log, publish, router, scheduler: { now }, tenants, topics }: SessionServices,
  key: string,
  { deadLetterTopic }: GroupPolicy,
  job: Message
): Obstacle | undefined => {
  const [attempts, shared] = [job.attempts, parseSharedFilter(key)]
  if (deadLetterTopic === "") return { code: "no_topic", text: "the group has no dead_letter_topic" }
  // Two groups could pass it back and forth.
  if (job.publisher === publisher) return { code: "loop", text: "it came from a dead_letter_topic" }
  if (attempts === undefined || shared === undefined || attempts.mountLength < 0) {
    return { code: "out_of_bounds", text: "its topic is outside of the member's mount point" }
  }
  const { count, mountLength, reason } = attempts
  const mountpoint = job.topic.slice(0, mountLength)
  const prefix = `${mountpoint}${deadLetterTopic}/${shared.group}`
  const topic = `${prefix}/${reason}/${count}/${job.topic.slice(mountLength)}`
  if (matches(shared.filter, topic)) return { code: "loop", text: `the group's own filter matches ${prefix}/…` }
  // Below the mount point "tenants/", the first level of the dead-letter topic stands where a tenant's name does.
  const tenant = mountLength > 0 ? tenantOfTopic(topic) : undefined
  if (tenant !== undefined && tenant !== tenantOfTopic(job.topic) && tenants.find(tenant) !== undefined) {
    return { code: "out_of_bounds", text: `${prefix}/… belongs to another tenant` }
  }
  let letter: Message
  try {
    const { payload, properties, qos } = job
    letter = Message.make({ topic: topics.of(topic), payload, properties, qos, retain: false, publisher, now })
  } catch (error) {
    if (error instanceof ProtocolError) {
      return { code: "too_large", text: "its dead letter would be too large for MQTT" }
    }
    throw error
  }
  const { groups, routes } = router.match(letter.topicName)
  const isWanted = routes.length + groups.length > 0 || router.remote.concerns(letter.topicName)
  const source: Source = { ...brokerSource, mountpoint, replacesStored: true }
  // Plugins and rewrite rules have seen the job, so they are skipped.
  if (!isWanted || publish(letter, source, letter).receivers === 0) {
    return { code: "no_subscriber", text: `nobody subscribes to ${prefix}/#` }
  }
  counters.shared_dead_letters_total++
  const fields = { topic_filter: key, topic: job.topic, attempts: count, reason }
  log.about(key, "warning", "job published as a dead letter", fields, raisedBeside)
  log.alerts.report(jobsDeadLettered, key, `on ${job.topic}, after ${counted(count, "attempt")} (${reason})`)
  return undefined
}
