// `emqttd plugin test`: gives one message to a plugin, and prints the result. The plugin runs in a thread, as it does
// in the broker.
import { Console, Effect } from "effect"
import { Buffer } from "node:buffer"
import { basename, extname, resolve } from "node:path"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { matches, validateTopicName } from "../../../mqtt/Topic.ts"
import { type MessageInput, type Outcome, type SideEffect, startOf } from "../calls.ts"
import { ThreadHost } from "../ThreadHost.ts"

export interface PluginTest {
  readonly file: string
  readonly topic: string
  readonly message: string
  readonly qos: "0" | "1" | "2"
  readonly retain: boolean
  readonly client: string
  readonly user: string | undefined
}

const levels = { "0": 0, "1": 1, "2": 2 } as const

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("utf8")

const sideEffectLine = (sideEffect: SideEffect): string => {
  switch (sideEffect._tag) {
    case "Log":
      return `log ${sideEffect.level}: ${sideEffect.text}`
    case "State":
      return sideEffect.json === null
        ? `state: ${sideEffect.key} is deleted`
        : `state: ${sideEffect.key} = ${sideEffect.json}`
    case "Publish":
      return `publishes: ${sideEffect.topic} ${textOf(sideEffect.payload)}`
  }
}

const changeLines = (input: MessageInput, { change }: Extract<Outcome, { readonly _tag: "Change" }>) => [
  "changed: the message goes on as",
  `  topic    ${change.topic ?? input.topic}`,
  `  payload  ${textOf(change.payload ?? input.payload)}`,
  `  qos      ${change.qos ?? input.qos}`,
  `  retain   ${change.retain ?? input.retain}`,
  ...Object.entries(change.properties ?? {}).map(([name, value]) =>
    `  ${name} ${value instanceof Uint8Array ? textOf(value) : JSON.stringify(value)}`
  )
]

export const testPlugin = Effect.fnUntraced(function* ({ settings }: LoadedSettings, asked: PluginTest) {
  const { client, file, message, qos, retain, topic, user } = asked
  if (!validateTopicName(topic)) {
    return yield* exitWith(ExitCode.Usage, [`emqttd: --topic: expected a topic name without wildcards, got ${topic}`])
  }
  const name = basename(file, extname(file))
  const start = startOf(settings, name, resolve(file), new Map())
  const input: MessageInput = {
    topic,
    payload: new TextEncoder().encode(message),
    qos: levels[qos],
    retain,
    clientId: client,
    userName: user,
    receivedAt: Date.now(),
    properties: null
  }
  const host = yield* Effect.catch(
    ThreadHost.open(() => start, { sideEffect: (sideEffect) => console.log(sideEffectLine(sideEffect)) }),
    (error) => exitWith(ExitCode.Configuration, [`emqttd: ${file}: ${error.message}`])
  )
  const { info } = host
  if (!info.hooks.includes("onMessage") || !info.topics.some((filter) => matches(filter, topic))) {
    const wanted = info.topics.length === 0 ? "it has no onMessage" : `its topics are ${info.topics.join(", ")}`
    return yield* exitWith(ExitCode.Refused, [`emqttd: the plugin does not get this message: ${wanted}`])
  }
  const outcome = yield* Effect.promise(() =>
    new Promise<Outcome>((done) => host.ask({ hook: "onMessage", input }, done))
  )
  switch (outcome._tag) {
    case "Pass":
    case "Tenant":
      return yield* Console.log("unchanged: the message goes on as it is")
    case "Drop":
      return yield* Console.log("dropped: nobody gets the message, but its publisher gets an acknowledgement")
    case "Change":
      return yield* Console.log(changeLines(input, outcome).join("\n"))
    case "Refuse": {
      const code = (outcome.reasonCode ?? 0x83).toString(16)
      yield* Console.log(`refused: nobody gets the message, and its publisher gets the reason code 0x${code}`)
      return yield* exitWith(ExitCode.Refused, [`emqttd: the reason is: ${outcome.reason}`])
    }
    case "Failed":
      return yield* exitWith(ExitCode.Refused, [`emqttd: the plugin has failed: ${outcome.reason}`])
    case "Late":
      return yield* exitWith(ExitCode.Refused, [
        `emqttd: the plugin has not responded within plugins.time_limit (${start.timeLimits.onMessage} ms)`
      ])
  }
}, Effect.scoped)
