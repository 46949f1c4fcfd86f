// Subscribes and prints messages for `emqttd sub`. The output and the exit codes are those of mosquitto_sub.
import { performance } from "node:perf_hooks"
import { onSignals } from "../../base/platform/Signals.ts"
import { StandardOutput, type Warn } from "../../base/terminal/StandardOutput.ts"
import { BrokerClient, type ClientWatch } from "../../manage/mqttClient/BrokerClient.ts"
import { type BrokerFailed, reasonText } from "../../manage/mqttClient/BrokerFailed.ts"
import { messageOf } from "../../manage/mqttClient/messageOf.ts"
import { SubscriptionOption } from "../../mqtt/encodeClient.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ReceivedPublish } from "../../mqtt/ReceivedPublish.ts"
import { matches, validateTopicFilter } from "../../mqtt/Topic.ts"
import { brokerOf, propertiesOf, sessionOf, urlOf } from "./brokerOf.ts"
import { type ClientArguments, UsageError } from "./ClientArguments.ts"
import { limitWait, timedOut } from "./limitWait.ts"
import { formatOf } from "./messageFormat.ts"
import type { subOptions } from "./options.ts"
import { reconnect } from "./reconnecting.ts"
import { keptAt, KeptBirths, Replay } from "./Replay.ts"
import { SparkplugPrinting } from "./SparkplugPrinting.ts"
import { TopicAliases } from "./TopicAliases.ts"

type SubArguments = ClientArguments<keyof typeof subOptions>

const filters = (
  args: SubArguments,
  name: "topic" | "filterOut" | "unsubscribe",
  more: ReadonlyArray<string> = []
): ReadonlyArray<string> => {
  const all = [...more, ...args.all(name)]
  const bad = all.find((filter) => !validateTopicFilter(filter))
  if (bad !== undefined) throw new UsageError(`${args.nameOf(name)} ${bad}: not a topic filter`)
  return all
}

/** A script gets the bytes of Sparkplug B unless it asks for JSON. */
const sparkplugOf = (args: SubArguments, topics: ReadonlyArray<string>, warn: Warn): SparkplugPrinting | undefined => {
  if (args.has("sparkplug")) return new SparkplugPrinting(topics, warn)
  return process.stdout.isTTY && !args.has("format") ? new SparkplugPrinting([], warn) : undefined
}

const replayOf = (args: SubArguments, topics: ReadonlyArray<string>, warn: Warn): Replay | undefined => {
  if (!args.has("since") && !args.has("until")) return undefined
  const other = (["retainedOnly", "removeRetained"] as const).find((name) => args.has(name))
  if (other !== undefined) throw new UsageError(`${args.nameOf(other)} does not work with --since or --until`)
  return new Replay(topics, args.text("since") ?? "earliest", args.text("until"), warn)
}

/** Reads and checks all options before the client connects. */
const subRequest = (args: SubArguments, warn: Warn) => {
  const url = urlOf(args.text("url"))
  const topics = filters(args, "topic", url === undefined ? [] : [url.topic])
  const unsubscribe = filters(args, "unsubscribe")
  if (topics.length + unsubscribe.length === 0) {
    throw new UsageError("say what to subscribe to: -t TOPIC, or -t '#' for all")
  }
  if (args.has("noRetained") && args.has("retainedOnly")) {
    throw new UsageError("-R and --retained-only exclude each other")
  }
  const count = args.integer("count", 1, Number.MAX_SAFE_INTEGER)
  const properties = propertiesOf(args.groups("property"))
  const replay = replayOf(args, topics, warn)
  const broker = brokerOf(args, warn, url)
  const session = sessionOf(args, properties, {
    // The broker should not send more messages than the user has asked for.
    receiveMaximum: count !== undefined && count < 20 ? count : undefined,
    // Only MQTT 5 gives the time of a kept message.
    defaultVersion: replay === undefined ? undefined : "5"
  })
  // Births need the times of MQTT 5, and a session that has no messages of its own yet.
  const readsBirths = replay !== undefined && args.has("sparkplug") && session.version === 5 && session.cleanStart
  return {
    broker,
    session,
    properties,
    topics: replay?.topicFilters ?? topics,
    replay,
    keptBirths: readsBirths ? new KeptBirths(topics) : undefined,
    unsubscribe,
    qos: args.qos("qos"),
    subscriptionOptions: (args.has("noRetained") ? SubscriptionOption.NoRetained : 0) |
      (args.has("retainAsPublished") ? SubscriptionOption.RetainAsPublished : 0),
    filterOut: filters(args, "filterOut"),
    format: formatOf(args),
    sparkplug: sparkplugOf(args, topics, warn),
    count,
    timeoutSeconds: args.integer("timeout", 1, 2_000_000),
    share: (args.decimal("randomFilter", 0.1, 100) ?? 100) / 100,
    exitAfterSubscribe: args.has("exitAfterSubscribe") || topics.length === 0,
    noRetained: args.has("noRetained"),
    retainedOnly: args.has("retainedOnly"),
    removeRetained: args.has("removeRetained"),
    debug: args.has("debug")
  }
}

/** Returns the exit code. Rejects with a BrokerFailed or a UsageError. `warn` gets lines for people. */
export const sub = async (args: SubArguments, warn: Warn): Promise<number> => {
  const request = subRequest(args, warn)
  const { count = Infinity, debug, broker, keptBirths, properties, replay, session, share, sparkplug } = request
  const isForPerson = process.stdout.isTTY && !args.has("format") && broker.owner !== undefined
  const declared = args.has("decode") || isForPerson
    ? await (await import("./declaredPrinting.ts")).declaredPrinting(broker, session, args.has("decode"), warn)
    : undefined
  /** Undefined while there is no connection. */
  let client: BrokerClient | undefined
  let connecting: Promise<BrokerClient> | undefined
  let printed = 0
  let isOver = false
  let exitCode = 0
  const removals: Array<Promise<unknown>> = []
  const { promise: ended, reject: fail, resolve: end } = Promise.withResolvers<number>()
  const output = new StandardOutput({ onDrain: () => client?.resume(), onClosed: () => finish(0) })

  const finish = (code: number, reasonCode = 0): void => {
    if (isOver) return
    isOver = true
    exitCode = code
    const closed = async () => {
      await output.flush()
      await Promise.allSettled(removals)
      client?.resume()
      await client?.awaitPubrels()
      await (await connecting)?.close(reasonCode, properties.disconnect)
    }
    closed().then(() => end(code), fail)
  }

  /** Ends the command, even while there is no connection. */
  const interrupt = (code: number, reasonCode = 0): void => {
    if (client === undefined) {
      isOver = true
      end(code)
    } else finish(code, reasonCode)
  }

  const remove = (topic: string): void => {
    const message = messageOf({ topic, payload: new Uint8Array(0), qos: 1, retain: true, properties: [] })
    if (client !== undefined) removals.push(client.publish(message, Date.now()))
  }

  const aliases = new TopicAliases()
  const onDelivery = (delivery: ReceivedPublish): void => {
    if (isOver) return
    const { packetIdentifier, properties, qos, retain } = delivery
    const topic = aliases.topicOf(delivery)
    const time = (replay && keptAt(properties)) ?? performance.timeOrigin + performance.now()
    if (keptBirths?.take(topic, delivery.payload, time)) return
    if (replay?.takeNotice(topic, delivery.payload)) {
      if (replay.exitCode !== undefined) finish(replay.exitCode)
      return
    }
    if (sparkplug?.note(topic, delivery.payload) === false) return
    if (request.retainedOnly && !retain) return finish(0)
    if (request.noRetained && retain) return
    if (request.filterOut.some((filter) => matches(filter, topic))) return
    if (request.removeRetained && retain) output.whenWritten(() => remove(topic))
    if (share === 1 || Math.random() < share) {
      for (const birth of keptBirths?.upTo(time) ?? []) sparkplug?.note(birth.topic, birth.payload)
      const payload = declared?.({ topic, payload: delivery.payload, retain }) ??
        sparkplug?.payloadOf(topic, delivery.payload) ?? delivery.payload
      const text = request.format({ topic, payload, qos, retain, packetIdentifier, properties }, time, warn)
      if (text !== undefined) output.write(text)
      if (output.isFull) client?.pause()
    }
    if (++printed === count) finish(0)
  }

  const subscribe = async (connected: BrokerClient): Promise<void> => {
    await keptBirths?.read(connected)
    // Births come first. If the broker refuses them, `sparkplug` says later that names are missing.
    const births = sparkplug?.birthFilters ?? []
    if (births.length > 0) await connected.subscribe({ topicFilters: births, qos: 0, options: 0, properties: [] })
    if (request.topics.length > 0) {
      const { qos, subscriptionOptions: options, topics: topicFilters } = request
      const codes = await connected.subscribe({ topicFilters, qos, options, properties: properties.subscribe })
      if (replay !== undefined && !(await replay.isGranted(connected, codes))) return finish(1)
      for (const [index, code] of codes.entries()) {
        if (code >= 0x80) warn(`the broker refuses the subscription to ${topicFilters[index]}: ${reasonText(code)}`)
      }
      if (codes.every((code) => code >= 0x80)) return finish(0)
    }
    if (request.unsubscribe.length > 0) await connected.unsubscribe(request.unsubscribe, properties.unsubscribe)
    if (request.exitAfterSubscribe) finish(0)
  }

  const start = async (connection: Promise<BrokerClient>): Promise<void> => {
    connecting = connection
    const connected = await connection
    // If this connection was lost meanwhile, `onLost` has already started a new one.
    if (connecting !== connection) return
    client = connected
    if (!isOver) await subscribe(connected).catch(() => {})
  }

  const onLost = (failed: BrokerFailed): void => {
    if (isOver) return
    client = undefined
    const { failure } = failed
    // Two clients with the same id would disconnect each other again and again.
    if (failure._tag === "Ended" && failure.reasonCode === ReasonCode.SessionTakenOver) return fail(failed)
    if (replay !== undefined && session.cleanStart) {
      warn("the history would begin again after a reconnect. With -c -i ID it goes on at its position")
      return fail(failed)
    }
    warn(`${failed.message}; connecting again every second`)
    start(reconnect(broker, session, watch, () => isOver)).catch(fail)
  }

  const trace = debug ? (line: string) => output.write(`${Buffer.from(line).toString("latin1")}\n`) : undefined
  // A message that is not printed stays in the session.
  const defer = (acknowledge: () => void) => isOver ? undefined : output.whenWritten(acknowledge)
  const watch: ClientWatch = { trace, onDelivery, onLost, lateAcks: { defer, received: new Set() } }
  const offSignals = onSignals(
    ["SIGINT", "SIGTERM"],
    () => interrupt(0, session.version === 5 ? ReasonCode.DisconnectWithWillMessage : 0)
  )
  const cancelLimit = limitWait(request.timeoutSeconds, {
    onTimeout: () => {
      if (isOver) return
      warn(client === undefined ? "timed out without a connection to the broker" : "timed out")
      interrupt(timedOut)
    },
    giveUp: () => end(exitCode)
  })
  try {
    start(BrokerClient.connect(broker, session, watch)).catch(fail)
    const code = await ended
    await output.flush()
    return output.exitCode || (code === 0 && replay?.isComplete === false ? 1 : code)
  } finally {
    cancelLimit()
    offSignals()
    await output.flush()
  }
}
