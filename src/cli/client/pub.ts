// Publishes messages for `emqttd pub`. The exit codes are those of mosquitto_pub.
import { buffer } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"
import { StandardOutput, type Warn } from "../../base/terminal/StandardOutput.ts"
import type { BrokerAccess } from "../../manage/mqttClient/BrokerAccess.ts"
import { BrokerClient, type ClientSession } from "../../manage/mqttClient/BrokerClient.ts"
import { BrokerFailed, reasonText } from "../../manage/mqttClient/BrokerFailed.ts"
import { messageOf } from "../../manage/mqttClient/messageOf.ts"
import { Property } from "../../mqtt/Properties.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { brokerOf, contentOf, propertiesOf, sessionOf, urlOf } from "./brokerOf.ts"
import { type ClientArguments, UsageError } from "./ClientArguments.ts"
import type { pubOptions } from "./options.ts"
import { reconnect } from "./reconnecting.ts"

type PubArguments = ClientArguments<keyof typeof pubOptions>

const sources = ["message", "file", "lines", "input", "empty"] as const

/** Reads and checks all options before the client connects. */
const requestOf = (args: PubArguments, warn: Warn) => {
  const url = urlOf(args.text("url"))
  const topic = args.text("topic") ?? url?.topic
  if (topic === undefined) throw new UsageError("say where to publish: -t TOPIC")
  if (!validateTopicName(topic)) throw new UsageError(`-t ${topic}: not a topic name; only filters can have + and #`)
  const [source, ...others] = sources.filter((name) => args.has(name))
  if (source === undefined) {
    throw new UsageError("say what to publish: -m TEXT, -f FILE, -n, or -l or -s for standard input")
  }
  if (others.length > 0) throw new UsageError(`use only one of ${sources.map((name) => args.nameOf(name)).join(", ")}`)
  const properties = propertiesOf(args.groups("property"))
  const alias = properties.publish.find(([identifier]) => identifier === Property.TopicAlias)?.[1]
  return {
    broker: brokerOf(args, warn, url),
    session: sessionOf(args, properties),
    properties,
    topic,
    topicAlias: typeof alias === "number" ? alias : 0,
    source,
    message: args.bytes("message") ?? Buffer.alloc(0),
    file: args.text("file") ?? "",
    qos: args.qos("qos"),
    retain: args.has("retain"),
    repeat: args.integer("repeat", 1, Number.MAX_SAFE_INTEGER) ?? 1,
    repeatDelaySeconds: args.decimal("repeatDelay", 0, 2_000_000) ?? 0,
    inflight: args.integer("inflight", 1, 65_535) ?? 20,
    debug: args.has("debug")
  }
}

/**
 * Returns the exit code. Rejects with a BrokerFailed or a UsageError, or if a file cannot be read. `warn` gets lines
 * for people.
 */
export const pub = async (args: PubArguments, warn: Warn): Promise<number> => {
  const request = requestOf(args, warn)
  const { broker, properties, qos, retain, session, source, topic, topicAlias } = request
  const payload = source === "file"
    ? contentOf(request.file)
    : source === "input"
    ? await buffer(process.stdin)
    : request.message
  const output = new StandardOutput({ onDrain: () => {}, onClosed: () => {} })
  const trace = request.debug ? (line: string) => output.write(`${Buffer.from(line).toString("latin1")}\n`) : undefined
  let aliasKnownBy: BrokerClient | undefined

  const publish = async (client: BrokerClient, content: Uint8Array): Promise<void> => {
    const now = Date.now()
    const message = messageOf({ topic, payload: content, qos, retain, properties: properties.publish }, now)
    const omitTopic = topicAlias !== 0 && aliasKnownBy === client
    aliasKnownBy = client
    const code = await client.publish(message, now, topicAlias, omitTopic)
    if (code >= 0x80) warn(`the broker refuses the message: ${reasonText(code)}`)
  }

  const publishRepeatedly = async (): Promise<BrokerClient> => {
    const client = await BrokerClient.connect(broker, session, { trace })
    for (let sent = 1; sent <= request.repeat; sent++) {
      await publish(client, payload)
      if (sent < request.repeat && request.repeatDelaySeconds > 0) await sleep(request.repeatDelaySeconds * 1000)
    }
    return client
  }

  const client = source === "lines"
    ? await publishLines(process.stdin, { broker, session, trace, warn, inflight: request.inflight, publish })
    : await publishRepeatedly()
  await client.close(0, properties.disconnect)
  await output.flush()
  return output.exitCode ?? 0
}

interface LinesRequest {
  readonly broker: BrokerAccess
  readonly session: ClientSession
  readonly trace: ((line: string) => void) | undefined
  readonly warn: (line: string) => void
  /** Limit of lines that wait for their acknowledgement. */
  readonly inflight: number
  readonly publish: (client: BrokerClient, line: Uint8Array) => Promise<void>
}

/** Splits at line feeds and removes them. The last line may have none. */
async function* linesOf(input: AsyncIterable<Buffer | string>): AsyncGenerator<Buffer> {
  let rest: Array<Buffer> = []
  for await (const read of input) {
    const chunk = Buffer.from(read)
    let start = 0
    for (let end = chunk.indexOf(10); end !== -1; end = chunk.indexOf(10, start)) {
      yield rest.length === 0 ? chunk.subarray(start, end) : Buffer.concat([...rest, chunk.subarray(start, end)])
      rest = []
      start = end + 1
    }
    if (start < chunk.length) rest.push(chunk.subarray(start))
  }
  if (rest.length > 0) yield Buffer.concat(rest)
}

/**
 * Publishes lines as they arrive, perhaps for days. After a lost connection it reconnects, and sends every line again
 * that has no acknowledgement yet. Returns the connection that sent the last line. Rejects if the broker refuses the
 * client.
 */
const publishLines = async (
  input: AsyncIterable<Buffer | string>,
  { inflight, broker, publish, session, trace, warn }: LinesRequest
): Promise<BrokerClient> => {
  let isOver = false
  const { promise: failed, reject: fail } = Promise.withResolvers<never>()
  const watch = {
    trace,
    onLost: ({ message }: BrokerFailed) => {
      warn(`${message}; connecting again every second`)
      connection = reconnect(broker, session, watch, () => isOver)
      connection.catch(fail)
    }
  }
  let connection = BrokerClient.connect(broker, session, watch)

  const send = async (line: Uint8Array): Promise<void> => {
    for (;;) {
      const client = await connection
      try {
        return await publish(client, line)
      } catch (error) {
        // `onLost` has replaced the connection.
        if (!(error instanceof BrokerFailed)) throw error
      }
    }
  }

  const sendAll = async (): Promise<BrokerClient> => {
    const { receiveMaximum } = await connection
    const open = new Set<Promise<void>>()
    for await (const line of linesOf(input)) {
      const sent = send(line)
      open.add(sent)
      sent.then(() => open.delete(sent), fail)
      if (open.size >= Math.min(inflight, receiveMaximum)) await Promise.race(open)
    }
    await Promise.all(open)
    return await connection
  }

  try {
    return await Promise.race([sendAll(), failed])
  } finally {
    isOver = true
  }
}
