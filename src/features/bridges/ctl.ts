// `emqttd ctl bridges`. Besides the bridges of the settings, it knows those of the original emqttd, which have no name
// but a node and a topic.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { sum } from "../../base/std/collections.ts"
import { ExitCode, type ExitWith, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, optionalArgument } from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, spanText, timeText } from "../../base/terminal/render.ts"
import { madeBridgeName } from "../../broker/session/bridges/MadeBridge.ts"
import { ask, askAndPrint, inHelp, print } from "../../manage/ctl/subcommand.ts"
import type { BridgeConnection, BridgesList, ListedBridge, NewBridge } from "./api.ts"
import { addressOfNode } from "./settings/madeBridges.ts"

const stateText = ({ reason, retry_at, state }: BridgeConnection): string => {
  const more = reason === "" ? "" : `: ${plain(reason)}`
  return retry_at === null ? state + more : `${state} until ${timeText(retry_at)}${more}`
}

const listLines = ({ bridges }: BridgesList): ReadonlyArray<string> =>
  bridges.length === 0 ? ["no bridges: the settings have no table [bridges.<name>]"] : aligned([
    ["BRIDGE", "ADDRESS", "OUT/S", "IN/S", "WAITING", "OLDEST", "DROPPED", "SINCE", "STATE"],
    ...bridges.map((bridge) => [
      bridge.name,
      plain(bridge.address),
      String(bridge.out_per_second),
      String(bridge.in_per_second),
      String(bridge.queued_messages),
      bridge.oldest_seconds === null ? "-" : spanText(bridge.oldest_seconds),
      String(sum(Object.values(bridge.dropped))),
      timeText(bridge.since),
      stateText(bridge)
    ])
  ])

const list = Command.make("list", {}, () => askAndPrint((api) => api.bridges.list(), listLines)).pipe(
  Command.withDescription("List the bridges with state, rates, waiting and dropped messages")
)

/** docs/reference/bridges.md explains each reason. */
const detailLines = (bridge: ListedBridge): ReadonlyArray<string> => {
  const { connections, last_failure, nearly_full, oldest_seconds, queued_bytes, queued_messages } = bridge
  const waiting = queued_messages === 0
    ? "none"
    : `${queued_messages} messages, ${bytesText(queued_bytes)}${
      oldest_seconds === null ? "" : `, the oldest for ${spanText(oldest_seconds)}`
    }`
  const dropped = Object.entries(bridge.dropped)
  return aligned([
    ["bridge", bridge.name],
    ["state", stateText(bridge)],
    ["since", timeText(bridge.since)],
    ["address", bridge.address === "" ? "-" : plain(bridge.address)],
    ["client id", `${plain(bridge.client_id)}${bridge.protocol === null ? "" : `, MQTT ${bridge.protocol}`}`],
    ["node", bridge.node === null ? "none runs it" : plain(bridge.node)],
    ["out", `${bridge.messages_out} messages, ${bridge.out_per_second} a second`],
    ["in", `${bridge.messages_in} messages, ${bridge.in_per_second} a second`],
    ["waiting", waiting],
    ...nearly_full.map((limit) => ["", `${limit} is nearly reached: soon messages will be dropped`]),
    ["dropped", dropped.length === 0 ? "none" : dropped.map(([reason, count]) => `${count} ${reason}`).join(", ")],
    ["round trip", bridge.round_trip_ms === null ? "-" : `${bridge.round_trip_ms} ms`],
    ["failures", String(bridge.reconnects)],
    ...(last_failure === null ? [] : [["last failure", `${timeText(last_failure.at)}: ${plain(last_failure.reason)}`]]),
    ...(connections.length === 1 ? [] : connections.map((
      one,
      index
    ) => [`connection ${index + 1}`, `${one.queued_messages} waiting, ${stateText(one)}`]))
  ])
}

const show = Command.make("show", {
  name: namedArgument("name", "The name of the bridge, as in [bridges.<name>]")
}, ({ name }) =>
  Effect.gen(function* () {
    const { bridges } = yield* ask((api) => api.bridges.list())
    const found = bridges.find((one) => one.name === name)
    if (found !== undefined) return yield* print(found, detailLines)
    const names = bridges.length === 0 ? "" : `. It has ${bridges.map((one) => one.name).join(", ")}`
    return yield* exitWith(ExitCode.Refused, [`emqttd: the node has no bridge ${plain(name)}${names}.`], "NotFound")
  })).pipe(
    Command.withDescription("Show the details of a bridge: why it is not connected, what waits, and what was dropped"),
    Command.withShortDescription("Show the details of a bridge"),
    Command.withExamples([{ command: "emqttd ctl bridges show cloud" }])
  )

const optionNames = ["qos", "prefix", "suffix", "queue"] as const
const example = "qos=2,prefix=abc/,suffix=/yxz,queue=1000"

/** Reads options such as "qos=2,prefix=abc/". */
const readOptions = (text: string): Effect.Effect<Omit<NewBridge, "node" | "topic">, ExitWith> => {
  const values = new Map(
    text.split(",").filter((one) => one !== "").map((one) => {
      const at = one.indexOf("=")
      return at < 0 ? [one, ""] : [one.slice(0, at), one.slice(at + 1)]
    })
  )
  const unknown = [...values.keys()].find((key) => !optionNames.some((one) => one === key))
  if (unknown !== undefined) return exitWith(ExitCode.Usage, [`Bad Option: ${plain(unknown)}`])
  const qos = ([0, 1, 2] as const).find((one) => String(one) === (values.get("qos") ?? "1"))
  const queue = values.get("queue")
  if (qos === undefined) return exitWith(ExitCode.Usage, ["emqttd: qos: expected 0, 1 or 2"])
  if (queue !== undefined && !/^[1-9]\d{0,8}$/.test(queue)) {
    return exitWith(ExitCode.Usage, ["emqttd: queue: expected a number of messages"])
  }
  return Effect.succeed({
    qos,
    prefix: values.get("prefix"),
    suffix: values.get("suffix"),
    queue: queue === undefined ? undefined : Number(queue)
  })
}

const name = namedArgument("name", "The name of the bridge, or the address of another broker with a topic")
const topic = optionalArgument("topic", "The topic filter of a bridge that is not in the settings")

const start = Command.make("start", {
  name,
  topic,
  options: optionalArgument("options", `As in ${example}`)
}, ({ name, options = "", topic }) =>
  Effect.gen(function* () {
    if (topic !== undefined) {
      const payload = { node: name, topic, ...(yield* readOptions(options)) }
      return yield* askAndPrint((api) => api.bridges.add({ payload }), () => ["bridge is started."])
    }
    yield* ask((api) => api.bridges.start({ params: { name } }))
    yield* print({ started: name }, () => [`started: ${name}`])
  })).pipe(
    Command.withDescription(
      "Start a bridge of the settings. With a topic, make a bridge that sends its messages to another broker."
    ),
    Command.withShortDescription("Start a bridge"),
    Command.withExamples([
      { command: "emqttd ctl bridges start cloud" },
      { command: "emqttd ctl bridges start 10.0.0.2:1883 'sensors/#' qos=2,prefix=hall/" }
    ])
  )

const stop = Command.make("stop", { name, topic }, ({ name, topic }) =>
  Effect.gen(function* () {
    if (topic !== undefined) {
      const removed = madeBridgeName({ address: addressOfNode(name) ?? name, topic })
      yield* ask((api) => api.bridges.remove({ params: { name: removed } }))
      return yield* print({ removed }, () => ["bridge is stopped."])
    }
    yield* ask((api) => api.bridges.stop({ params: { name } }))
    yield* print({ stopped: name }, () => [`stopped: ${name}`])
  })).pipe(
    Command.withDescription(
      "Stop a bridge until you start it again. Its messages are kept. With a topic, remove the bridge that was made for it."
    ),
    Command.withShortDescription("Stop a bridge")
  )

const options = Command.make("options", {}, () =>
  print({ options: optionNames, example }, () => [
    "Options:",
    "  qos     = 0, 1 or 2",
    "  prefix  = string",
    "  suffix  = string",
    "  queue   = integer",
    "Example:",
    `  ${example}`
  ])).pipe(Command.withDescription("Show the options of a bridge that is made for a topic"))

export const bridgesCommand = Command.make("bridges").pipe(
  Command.withDescription("Show, start and stop the bridges to other brokers"),
  Command.withExamples([{ command: "emqttd ctl bridges list" }]),
  Command.withSubcommands([list, show, start, stop, options]),
  inHelp("Set-up", 6)
)
