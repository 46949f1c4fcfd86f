// `emqttd copy retained`: copies the retained messages of another broker to this node. Without --replace, this node
// keeps the retained messages that it already has, because they are newer.
import { Clock, Console, Effect, type Scope } from "effect"
import { decodePem } from "../../../base/platform/decodePem.ts"
import { decodeText } from "../../../base/platform/decodeText.ts"
import { hostPort } from "../../../base/platform/Tcp.ts"
import { probeSocket } from "../../../base/platform/unixSocket.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { prepareDataDirectory } from "../../../base/terminal/dataDirectory.ts"
import { ExitCode, type ExitWith, exitWith, orExit } from "../../../base/terminal/Exit.ts"
import { plain } from "../../../base/terminal/render.ts"
import { readTextFile } from "../../../config/readTextFile.ts"
import { isClustered } from "../../../config/sections/cluster.ts"
import type { Settings } from "../../../config/Settings.ts"
import { NodeClient } from "../../../manage/ctl/NodeClient.ts"
import { ListenersApi } from "../../../manage/listeners/api.ts"
import type { BrokerAccess } from "../../../manage/mqttClient/BrokerAccess.ts"
import { BrokerClient } from "../../../manage/mqttClient/BrokerClient.ts"
import { withOwnerLogin } from "../../../manage/mqttClient/OwnerLogin.ts"
import { reasonText } from "../../../manage/mqttClient/BrokerFailed.ts"
import { adminSocketPath } from "../../../manage/server/socket.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { eachRetained } from "../../../store/eachRecord.ts"
import { growingChanges } from "../../../store/Engine.ts"
import { openEngine } from "../../../store/openEngine.ts"
import { contentOf } from "../../../store/storedMessage.ts"
import { findRetained, withOwnQoS } from "./collectRetained.ts"

/** The flags of the command. Undefined means that the flag is missing. */
export interface CopyAsked {
  readonly from: string
  readonly tls: boolean
  readonly ca: string | undefined
  readonly user: string | undefined
  readonly passwordFile: string | undefined
  readonly topic: string
  readonly to: string | undefined
  readonly toUser: string | undefined
  readonly toPasswordFile: string | undefined
  readonly replace: boolean
  readonly json: boolean
}

/** Accepts `HOST`, `HOST:PORT`, `[IPv6]:PORT` or `unix:PATH`. */
const addressOf = (text: string, defaultPort: number): { readonly host: string; readonly port: number } | undefined => {
  if (text.startsWith("unix:")) return { host: text, port: 0 }
  const [, bracketed, name, port = String(defaultPort)] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+|[0-9a-fA-F:]*::[0-9a-fA-F:.]*))(?::(\d{1,5}))?$/.exec(text) ?? []
  const host = bracketed ?? name
  return host === undefined || Number(port) > 65_535 ? undefined : { host, port: Number(port) }
}

const usage = (line: string) => exitWith(ExitCode.Usage, [`emqttd: ${line}`])

const textOf = (file: string, decode = decodeText) =>
  Effect.catch(
    readTextFile(file, decode),
    ({ message }) => exitWith(ExitCode.InputOutput, [`emqttd: cannot read ${message}`])
  )

const brokerOf = Effect.fnUntraced(function* (
  flag: string,
  text: string,
  tls: BrokerAccess["tls"],
  username: string | undefined,
  passwordFile: string | undefined
) {
  const address = addressOf(text, tls === undefined ? 1883 : 8883)
  if (address === undefined) return yield* usage(`${flag} ${text}: expected HOST or HOST:PORT`)
  const password = passwordFile === undefined ? undefined : (yield* textOf(passwordFile)).split("\n")[0]
  const broker: BrokerAccess = { ...address, tls, username, password }
  return broker
})

const shownRefusals = 10

export const copyRetained = Effect.fnUntraced(function* (settings: Settings, asked: CopyAsked) {
  const { ca, json, replace, to, tls, topic } = asked
  if (!validateTopicFilter(topic)) return yield* usage(`--topic: expected a topic filter, got ${topic}`)
  if (ca !== undefined && !tls) return yield* usage("--ca only works with --tls. Add --tls.")
  const secured = tls ? { ca: ca === undefined ? undefined : yield* textOf(ca, decodePem) } : undefined
  const from = yield* brokerOf("--from", asked.from, secured, asked.user, asked.passwordFile)
  const own = to === undefined ? yield* ownListener(settings) : undefined
  const named = to ?? (own === undefined ? undefined : hostPort(own.host, own.port))
  const node = named === undefined
    ? undefined
    : yield* brokerOf("--to", named, undefined, asked.toUser, asked.toPasswordFile)

  const source = yield* connected(from)
  const found = yield* talking(() => findRetained(source, topic))
  const messages = yield* talking(() => withOwnQoS(source, found.messages))
  const target = yield* node === undefined
    ? stoppedNode(settings)
    : runningNode(withOwnerLogin(node, () => [adminSocketPath(settings) ?? []].flat()), topic)
  const chosen = [...messages.values()].filter((message) => replace || !target.topics.has(message.topic))
  const refused = yield* target.put(chosen)
  const summary = {
    copied: chosen.length - refused.length,
    already_there: messages.size - chosen.length,
    refused: refused.length,
    missing: found.missing
  }
  if (json) yield* Console.log(JSON.stringify({ ...summary, refusals: refused }, null, 2))
  else {
    yield* Console.log(`retained messages from ${hostPort(from.host, from.port)} to ${target.name}:`)
    yield* Console.log(`copied         ${summary.copied}`)
    yield* Console.log(
      `already there  ${summary.already_there}${
        summary.already_there === 0 ? "" : ", not replaced (use --replace to replace them)"
      }`
    )
    if (summary.refused > 0) yield* Console.log(`refused        ${summary.refused}`)
  }
  const errors = refused.slice(0, shownRefusals).map(({ reason, topic }) => `not copied: ${plain(topic)}: ${reason}`)
  if (refused.length > shownRefusals) errors.push(`not copied: ${refused.length - shownRefusals} more`)
  if (found.missing > 0) {
    errors.push(
      `the other broker has about ${found.missing} more retained messages, but did not send them. Run the command again, ` +
        "copy fewer topics at a time with --topic, or raise max_queued_messages in mosquitto.conf."
    )
  }
  if (errors.length > 0) return yield* exitWith(ExitCode.Refused, errors.map((error) => `emqttd: ${error}`))
}, Effect.scoped)

interface Refusal {
  readonly topic: string
  readonly reason: string
}

/** A running node, through an MQTT connection, or the store of a stopped node. */
interface CopyTarget {
  readonly name: string
  /** Topics that already have a retained message. */
  readonly topics: ReadonlySet<string>
  /** Returns the messages that the node did not retain. */
  readonly put: (messages: ReadonlyArray<Message>) => Effect.Effect<ReadonlyArray<Refusal>, ExitWith>
}

/** Runs work of an MQTT client. A failure prints one line and ends the program. */
const talking = <A>(work: () => Promise<A>): Effect.Effect<A, ExitWith> =>
  Effect.catch(
    Effect.tryPromise({ try: work, catch: errorMessage }),
    (message) => exitWith(ExitCode.Unavailable, [`emqttd: ${message}`])
  )

/** Connects to a broker. The connection closes with the scope. */
const connected = (broker: BrokerAccess): Effect.Effect<BrokerClient, ExitWith, Scope.Scope> =>
  Effect.acquireRelease(talking(() => BrokerClient.open(broker)), (client) => Effect.promise(() => client.close()))

const maxInflight = 100

const publishAll = async (client: BrokerClient, messages: ReadonlyArray<Message>, now: number) => {
  const refused: Array<Refusal> = []
  const atOnce = Math.min(client.receiveMaximum, maxInflight)
  for (let from = 0; from < messages.length; from += atOnce) {
    await Promise.all(
      messages.slice(from, from + atOnce).map(async (message) => {
        const code = await client.publish(message, now)
        if (code >= 0x80) refused.push({ topic: message.topic, reason: reasonText(code) })
      })
    )
  }
  await client.ping()
  return refused
}

/** `topicFilter` selects the messages that are copied. */
const runningNode = Effect.fnUntraced(function* (broker: BrokerAccess, topicFilter: string) {
  const reader = yield* connected(broker)
  const writer = yield* connected(broker)
  const before = yield* talking(() => findRetained(reader, topicFilter))
  const target: CopyTarget = {
    name: `the node on ${hostPort(broker.host, broker.port)}`,
    topics: new Set(before.messages.keys()),
    put: Effect.fnUntraced(function* (messages) {
      const now = yield* Clock.currentTimeMillis
      const refused = yield* talking(() => publishAll(writer, messages, now))
      // A broker cannot refuse a QoS 0 or MQTT 3 message. So read the retained messages again, and find the missing
      // ones.
      const after = yield* talking(() => findRetained(reader, topicFilter))
      const reported = new Set(refused.map(({ topic }) => topic))
      const lost = messages.filter(({ topic }) => !reported.has(topic) && !after.messages.has(topic))
      return [
        ...refused,
        ...lost.map(({ topic }) => ({ topic, reason: "the node did not retain it. Its log may name the reason." }))
      ]
    })
  }
  return target
})

const groupBytes = 4 * 1024 * 1024

const stoppedNode = Effect.fnUntraced(function* (settings: Settings) {
  const { cluster, node, store } = settings
  if (store.engine === "memory" || store.durability === "memory") {
    const why =
      "no node runs here, and with these values of store.engine and store.durability it has no store. Start the node first."
    return yield* exitWith(ExitCode.Unavailable, [`emqttd: ${why}`])
  }
  if (isClustered(cluster)) {
    return yield* exitWith(ExitCode.Unavailable, [
      "emqttd: start the node first. In a cluster, it has to send retained messages to the other nodes."
    ])
  }
  yield* orExit(prepareDataDirectory(node.dataDir))
  const engine = yield* orExit(openEngine(store, node.dataDir, (_, message) => console.error(message)))
  const topics = new Set<string>()
  yield* orExit(eachRetained(engine, ({ topic }) => topics.add(topic)))
  const target: CopyTarget = {
    name: engine.description,
    topics,
    put: Effect.fnUntraced(function* (messages) {
      const now = yield* Clock.currentTimeMillis
      let group = growingChanges()
      let bytes = 0
      for (const [index, message] of messages.entries()) {
        group.retained.push({ topic: message.topic, message: contentOf(message) })
        bytes += message.end - message.start
        if (bytes < groupBytes && index < messages.length - 1) continue
        yield* orExit(engine.commit(group, now))
        group = growingChanges()
        bytes = 0
      }
      return []
    })
  }
  return target
})

/** Returns an address of the running node that this machine can reach. Returns undefined if no node runs. */
const ownListener = Effect.fnUntraced(function* (settings: Settings) {
  const socket = adminSocketPath(settings)
  const found = socket === undefined ? "nothing" : yield* Effect.orElseSucceed(probeSocket(socket), () => "nothing")
  if (socket === undefined || found !== "alive") return undefined
  const listeners = yield* new NodeClient([{ loadGroup: async () => ListenersApi.group }], [socket]).ask((api) =>
    api.listeners.list()
  )
  const plain = listeners.find(({ state, type }) => type === "tcp" && state === "running")
  if (plain === undefined) {
    return yield* exitWith(ExitCode.Unavailable, [
      "emqttd: the node has no open listener of type tcp. Name an address of the node with --to."
    ])
  }
  const { address, port } = plain
  return { host: address === "0.0.0.0" ? "127.0.0.1" : address === "::" ? "::1" : address, port }
})
