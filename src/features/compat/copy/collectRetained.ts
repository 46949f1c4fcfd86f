// Reads all retained messages of a broker through subscriptions. `emqttd copy retained` uses it for the other broker
// and for the running node. Mosquitto drops retained messages that do not fit into the client's queue
// (max_queued_messages). With QoS 0 it drops the messages that the connection cannot take at once. With QoS 1 and 2 it
// drops all messages after the first 1,000. So the first step finds the topics with QoS 0, in several passes. The
// second step reads each message with its own QoS, a few at a time.
import { setTimeout as sleep } from "node:timers/promises"
import type { BrokerClient } from "../../../manage/mqttClient/BrokerClient.ts"
import { BrokerFailed, reasonText } from "../../../manage/mqttClient/BrokerFailed.ts"
import { messageOf } from "../../../manage/mqttClient/messageOf.ts"
import { SubscriptionOption } from "../../../mqtt/encodeClient.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"

/** The keys are topics. */
export type RetainedMessages = ReadonlyMap<string, Message>

export interface Found {
  readonly messages: RetainedMessages
  /** The number of retained messages that the broker reports but has not sent. 0 if it reports no number. */
  readonly missing: number
}

/**
 * MQTT does not mark the last retained message, and some brokers send them in portions. After this many steps without a
 * message, all have arrived.
 */
const quietSteps = 4
const stepMillis = 250

/**
 * Waits until the broker has responded to a PINGREQ and then sent nothing for a while, or until `isDone`. Mosquitto
 * drops the PINGRESP if the client's queue is full, so this repeats the PINGREQ.
 */
const untilQuiet = async (client: BrokerClient, arrived: () => number, isDone = () => false): Promise<void> => {
  let hasResponse = false
  let failure: unknown
  let before = -1
  for (let quiet = 0, step = 0; !isDone() && (!hasResponse || quiet < quietSteps); step++) {
    if (!hasResponse && step % quietSteps === 0) {
      client.ping().then(() => hasResponse = true, (error: unknown) => failure = error)
    }
    await sleep(stepMillis)
    if (failure !== undefined) throw failure
    quiet = arrived() === before ? quiet + 1 : 0
    before = arrived()
  }
}

/**
 * Returns the highest reason code. Messages that are published later keep their RETAIN flag, so the last one counts.
 */
const subscribe = async (client: BrokerClient, topicFilters: ReadonlyArray<string>, qos: QoS): Promise<number> =>
  Math.max(
    ...await client.subscribe({ topicFilters, qos, options: SubscriptionOption.RetainAsPublished, properties: [] })
  )

const maxPasses = 20
const maxPassesInVain = 3
const countTopic = "$SYS/broker/retained messages/count"
/** Mosquitto reports a changed number after 11 seconds at the latest, by default. */
const newCountMillis = 15_000

export const findRetained = async (client: BrokerClient, topicFilter: string): Promise<Found> => {
  const messages = new Map<string, Message>()
  // The number that the broker reports includes its own messages under $SYS.
  const system = new Set<string>()
  let count: number | undefined
  let arrived = 0
  client.onDelivery = (delivery) => {
    const { payload, retain, topic } = delivery
    if (!retain) return
    arrived++
    if (topic === countTopic) count = Number(payload.toString("latin1"))
    if (topic.startsWith("$SYS/")) system.add(topic)
    else if (payload.length === 0) messages.delete(topic)
    else messages.set(topic, messageOf(delivery))
  }
  const missing = () =>
    topicFilter !== "#" || count === undefined ? 0 : Math.max(0, count - messages.size - system.size)
  if (topicFilter === "#") {
    // This subscription may fail: not every broker has or shows $SYS.
    await subscribe(client, ["$SYS/#"], 0)
    await client.ping()
  }
  const subscribedAt = performance.now()
  for (let pass = 0, inVain = 0; pass < maxPasses && inVain < maxPassesInVain; pass++) {
    const before = messages.size
    const granted = await subscribe(client, [topicFilter], 0)
    if (granted >= 0x80) throw new BrokerFailed(`the broker refuses to send ${topicFilter}: ${reasonText(granted)}`)
    await untilQuiet(client, () => arrived)
    if (missing() === 0) break
    inVain = messages.size === before ? inVain + 1 : 0
  }
  // Mosquitto counts its expired messages until a subscription finds them. So the first number may be too high.
  while (missing() > 0 && performance.now() - subscribedAt < newCountMillis) await sleep(stepMillis)
  return { messages, missing: missing() }
}

const topicsAtOnce = 200

/** Reads the found messages again, now each with its own QoS. */
export const withOwnQoS = async (client: BrokerClient, found: RetainedMessages): Promise<RetainedMessages> => {
  const all = new Map(found)
  const awaited = new Set<string>()
  let allThere: () => void = () => {}
  client.onDelivery = (delivery) => {
    const { payload, retain, topic } = delivery
    if (!retain || payload.length === 0 || topic.startsWith("$SYS/")) return
    all.set(topic, messageOf(delivery))
    if (awaited.delete(topic) && awaited.size === 0) allThere()
  }
  const topics = [...found.keys()]
  for (let from = 0; from < topics.length; from += topicsAtOnce) {
    const some = topics.slice(from, from + topicsAtOnce)
    for (const topic of some) awaited.add(topic)
    const complete = new Promise<void>((resolve) => allThere = resolve)
    await subscribe(client, some, 2)
    // A message that was deleted in the meantime does not arrive. So the wait also ends when the broker sends nothing
    // more.
    let isOver = false
    await Promise.race([complete, untilQuiet(client, () => awaited.size, () => isOver)])
    isOver = true
    awaited.clear()
  }
  return all
}
