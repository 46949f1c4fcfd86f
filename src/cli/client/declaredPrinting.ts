// Turns payloads in a declared format into JSON for `emqttd sub`. It gets the declarations from the broker first, on a
// connection of its own, because a session may have messages at once.
import { setTimeout as delay } from "node:timers/promises"
import { writeJson } from "../../base/platform/json/writeJson.ts"
import type { Warn } from "../../base/terminal/StandardOutput.ts"
import { decodeAs, isDeletion, sparkplugFormat, type TopicPayload } from "../../broker/publish/decodePayload.ts"
import { announcementTopic } from "../../features/payloads/settings/names.ts"
import type { BrokerAccess } from "../../manage/mqttClient/BrokerAccess.ts"
import { BrokerClient, type ClientSession } from "../../manage/mqttClient/BrokerClient.ts"
import { reasonText } from "../../manage/mqttClient/BrokerFailed.ts"

/** A busy broker may send a retained message some time after its SUBACK. */
const waitMillis = 5_000

/** Returns undefined if the broker has no declarations. */
const fetchAnnouncement = async (broker: BrokerAccess, session: ClientSession, isAsked: boolean) => {
  const { promise, reject, resolve } = Promise.withResolvers<string | undefined>()
  // A login may be bound to its client id. But a clean start with the id of a persistent session would end that.
  const clientId = session.cleanStart ? session.clientId : ""
  const own = { ...session, clientId, cleanStart: true, will: undefined, properties: [] }
  const client = await BrokerClient.connect(broker, own, {
    onDelivery: ({ payload }) => resolve(payload.toString()),
    onLost: reject
  })
  const subscribe = async () => {
    const [code = 0] = await client.subscribe({ topicFilters: [announcementTopic], qos: 0, options: 0, properties: [] })
    if (code >= 0x80) throw new Error(`--decode: the broker refuses ${announcementTopic}: ${reasonText(code)}`)
    await (isAsked ? delay(waitMillis, undefined, { ref: false }) : client.unsubscribe([announcementTopic], []))
  }
  subscribe().then(() => resolve(undefined), reject)
  return promise.finally(() => client.close(0, []))
}

/**
 * The result returns undefined for a payload that is printed as it is. Unless the user has asked for it, a broker
 * without access to its declarations is no error.
 */
export const declaredPrinting = async (broker: BrokerAccess, session: ClientSession, isAsked: boolean, warn: Warn) => {
  const fetched = fetchAnnouncement(broker, session, isAsked)
  const text = await (isAsked ? fetched : fetched.catch(() => undefined))
  if (text === undefined && isAsked) {
    throw new Error("--decode: the broker declares no format. See: emqttd ctl payloads add")
  }
  if (text === undefined) return undefined
  const formats = await (await import("../../features/payloads/index.ts")).readAnnouncement(text)
  return (message: TopicPayload): Buffer | undefined => {
    const format = formats.formatOf(message.topic)
    // SparkplugPrinting knows the births.
    if (format === undefined || format === sparkplugFormat || isDeletion(message)) return undefined
    const decoded = decodeAs(format, message)
    if ("value" in decoded) return Buffer.from(writeJson(decoded.value))
    warn(`the payload on topic ${message.topic} cannot be read as ${format.label}: ${decoded.error}`)
    return undefined
  }
}
