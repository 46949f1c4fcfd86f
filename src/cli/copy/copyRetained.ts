// `emqttd copy retained`: copies the retained messages of another broker to this node.
// Invariant: without --replace, this node keeps the retained messages that it already has, because they are newer.
import { Console, Effect } from "effect"
import type { BrokerAccess } from "../../bridge/client/BrokerAccess.ts"
import { readTextFile } from "../../config/readTextFile.ts"
import type { Settings } from "../../config/Settings.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { decodePem, decodeText } from "../../platform/decodeText.ts"
import { hostPort } from "../../platform/Tcp.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { plain } from "../../terminal/render.ts"
import { findRetained, withOwnQoS } from "./collectRetained.ts"
import { connected, ownListener, runningNode, stoppedNode, talking } from "./CopyTarget.ts"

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

  yield* Effect.scoped(Effect.gen(function* () {
    const source = yield* connected(from)
    const found = yield* talking(() => findRetained(source, topic))
    const messages = yield* talking(() => withOwnQoS(source, found.messages))
    const target = yield* node === undefined ? stoppedNode(settings) : runningNode(node, topic)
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
  }))
})
