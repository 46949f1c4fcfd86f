// Publishes a request and prints its reply, for `emqttd request`. The options and the output are those of mosquitto_rr.
import { randomBytes } from "node:crypto"
import { performance } from "node:perf_hooks"
import { buffer } from "node:stream/consumers"
import { StandardOutput, type Warn } from "../../base/terminal/StandardOutput.ts"
import { BrokerClient } from "../../manage/mqttClient/BrokerClient.ts"
import { reasonText } from "../../manage/mqttClient/BrokerFailed.ts"
import { messageOf } from "../../manage/mqttClient/messageOf.ts"
import { Property } from "../../mqtt/Properties.ts"
import { type PropertyList, publishPropertiesOf } from "../../mqtt/propertyList.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ReceivedPublish } from "../../mqtt/ReceivedPublish.ts"
import {
  defaultReplyTopic,
  expirySecondsOf,
  fieldKey,
  isReplyFilter,
  jsonOfPayload,
  missingField,
  replyFilterForm
} from "../../mqtt/replies.ts"
import { matches, validateTopicName } from "../../mqtt/Topic.ts"
import { brokerOf, contentOf, propertiesOf, sessionOf, urlOf } from "./brokerOf.ts"
import { type ClientArguments, UsageError } from "./ClientArguments.ts"
import { limitWait, timedOut } from "./limitWait.ts"
import { formatOf } from "./messageFormat.ts"
import type { requestOptions } from "./options.ts"
import { TopicAliases } from "./TopicAliases.ts"

type RequestArguments = ClientArguments<keyof typeof requestOptions>

const sources = ["message", "file", "input", "empty"] as const

const checked = (option: string, topic: string): string => {
  if (validateTopicName(topic)) return topic
  throw new UsageError(`${option} ${topic}: not a topic name; only filters can have + and #`)
}

const payloadOf = async (args: RequestArguments): Promise<Buffer> => {
  const [source, ...others] = sources.filter((name) => args.has(name))
  if (source === undefined) throw new UsageError("say what to publish: -m TEXT, -f FILE, -n, or -s for standard input")
  if (others.length > 0) throw new UsageError(`use only one of ${sources.map((name) => args.nameOf(name)).join(", ")}`)
  if (source === "file") return Buffer.from(contentOf(args.text("file") ?? ""))
  return source === "input" ? await buffer(process.stdin) : args.bytes("message") ?? Buffer.alloc(0)
}

/** Reads and checks all options before the client connects. */
const planOf = async (args: RequestArguments, warn: Warn) => {
  const url = urlOf(args.text("url"))
  const topic = args.text("topic") ?? url?.topic
  if (topic === undefined) throw new UsageError("say where to publish: -t TOPIC")
  checked("-t", topic)
  const properties = propertiesOf(args.groups("property"))
  const session = sessionOf(args, properties, { defaultVersion: "5" })
  const given = publishPropertiesOf(properties.publish) ?? {}
  const named = args.text("responseTopic") ?? given.responseTopic
  const receiptTopic = args.text("receipt")
  if (session.version !== 5 && named === undefined) throw new UsageError("MQTT 3 needs the reply topic: -e TOPIC")
  if (session.version !== 5 && receiptTopic !== undefined) throw new UsageError("--receipt needs MQTT 5")
  const token = randomBytes(12).toString("hex")
  const replyTopic = named ?? defaultReplyTopic(topic, token)
  if (!isReplyFilter(replyTopic)) throw new UsageError(`-e ${replyTopic}: ${replyFilterForm}`)
  if (
    receiptTopic !== undefined && (checked("--receipt", receiptTopic) === topic || matches(replyTopic, receiptTopic))
  ) {
    throw new UsageError("--receipt needs a topic of its own")
  }
  const timeoutSeconds = args.integer("timeout", 1, 2_000_000)
  const correlationData = Buffer.from(given.correlationData ?? token)
  const defaults: PropertyList = [
    ...validateTopicName(replyTopic) ? [[Property.ResponseTopic, replyTopic] as const] : [],
    [Property.CorrelationData, correlationData],
    ...timeoutSeconds === undefined
      ? []
      : [[Property.MessageExpiryInterval, expirySecondsOf(timeoutSeconds * 1_000)] as const]
  ]
  const published: PropertyList = [
    ...defaults.filter(([identifier]) => !properties.publish.some(([own]) => own === identifier)),
    ...properties.publish,
    ...receiptTopic === undefined ? [] : [[Property.UserProperty, ["emqttd-receipt", receiptTopic]] as const]
  ]
  const payload = await payloadOf(args)
  const field = args.text("match")
  const key = field === undefined ? undefined : fieldKey(jsonOfPayload(payload), field)
  if (field !== undefined && key === undefined) throw new UsageError(`--match-field: ${missingField(field)}`)
  return {
    broker: brokerOf(args, warn, url),
    session,
    properties,
    message: { topic, payload, qos: args.qos("qos"), retain: false, properties: published },
    replyTopic,
    receiptTopic,
    correlationData,
    matches: (reply: Buffer) => field === undefined || fieldKey(jsonOfPayload(reply), field) === key,
    format: formatOf(args),
    timeoutSeconds
  }
}

/** Turns an outcome message of emqttd into a text such as "receipt r-1: 1 queued". */
const receiptText = (payload: Buffer): string => {
  const { counts, id, reasons, status } = Object(jsonOfPayload(payload))
  const listed = (all: unknown) =>
    Object.entries(Object(all)).flatMap(([name, count]) => count === 0 ? [] : `${count} ${name}`).join(", ")
  const text = `receipt ${id}: ${listed(counts) || status}${listed(reasons) && ` (${listed(reasons)})`}`
  return text.replace(/[^ -~]/g, "?").replaceAll("_", " ").slice(0, 500)
}

const acknowledgementText = (qos: number, code: number): string => {
  if (qos === 0) return "the request was sent with QoS 0. With -q 1 the broker says whether it has accepted it"
  return code === ReasonCode.NoMatchingSubscribers
    ? "nobody is subscribed to the request"
    : "the broker has accepted the request"
}

/** Returns the exit code. Rejects with a BrokerFailed or a UsageError. `warn` gets lines for people. */
export const request = async (args: RequestArguments, warn: Warn): Promise<number> => {
  const plan = await planOf(args, warn)
  const { message, properties, receiptTopic, replyTopic, session, timeoutSeconds } = plan
  const output = new StandardOutput({ onDrain: () => {}, onClosed: () => {} })
  const trace = args.has("debug")
    ? (line: string) => output.write(`${Buffer.from(line).toString("latin1")}\n`)
    : undefined
  const { promise: ended, reject: fail, resolve } = Promise.withResolvers<number>()
  const aliases = new TopicAliases()
  let progress = "the broker has not accepted the connection, so the request was not published"
  let receipt: string | undefined
  let isWaiting = false
  let isOver = false
  // No Local would keep the request itself away, but MQTT 3 does not have that.
  let expectsEcho = matches(replyTopic, message.topic)

  const end = (code: number, line?: string): void => {
    if (!isOver && line !== undefined) warn(line)
    isOver = true
    resolve(code)
  }

  const onDelivery = (delivery: ReceivedPublish): void => {
    const topic = aliases.topicOf(delivery)
    const { packetIdentifier, payload, properties, qos, retain } = delivery
    if (!isWaiting || isOver || retain) return
    const correlationData = publishPropertiesOf(properties)?.correlationData
    if (correlationData !== undefined && !plan.correlationData.equals(correlationData)) return
    if (topic === receiptTopic && correlationData !== undefined) receipt = receiptText(payload)
    if (!matches(replyTopic, topic) || !plan.matches(payload)) return
    if (expectsEcho && topic === message.topic && payload.equals(message.payload)) return void (expectsEcho = false)
    const time = performance.timeOrigin + performance.now()
    output.write(plan.format({ topic, payload, qos, retain, packetIdentifier, properties }, time, warn) ?? "")
    end(0)
  }

  let client: BrokerClient | undefined
  const send = async (): Promise<void> => {
    client = await BrokerClient.connect(plan.broker, session, { trace, onDelivery, onLost: fail })
    progress = "the broker has not confirmed the subscription, so the request was not published"
    const topicFilters = receiptTopic === undefined ? [replyTopic] : [replyTopic, receiptTopic]
    const { qos } = message
    const codes = await client.subscribe({ topicFilters, qos, options: 0, properties: properties.subscribe })
    for (const [index, code] of codes.entries()) {
      if (code >= 0x80) end(code, `the broker refuses the subscription to ${topicFilters[index]}: ${reasonText(code)}`)
    }
    if (isOver) return
    isWaiting = true
    progress = "the broker has not acknowledged the request"
    const now = Date.now()
    const code = await client.publish(messageOf(message, now), now)
    if (code >= 0x80) return end(code, `the broker refuses the request: ${reasonText(code)}`)
    progress = acknowledgementText(qos, code)
    if (code === ReasonCode.NoMatchingSubscribers && timeoutSeconds === undefined) warn(progress)
  }

  const { promise: givenUp, resolve: giveUp } = Promise.withResolvers<void>()
  const onTimeout = () =>
    end(
      timedOut,
      `timed out without a reply on ${replyTopic}; ${progress}${receipt === undefined ? "" : `; ${receipt}`}`
    )
  const cancelLimit = limitWait(timeoutSeconds, { onTimeout, giveUp })
  try {
    send().catch(fail)
    const code = await ended
    await Promise.race([client?.close(0, properties.disconnect), givenUp])
    await output.flush()
    return output.exitCode || code
  } finally {
    cancelLimit()
    await output.flush()
  }
}
