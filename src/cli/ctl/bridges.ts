// Carries out `emqttd ctl bridges`: each function sends requests to the node and prints the answer.
import { Effect } from "effect"
import {
  type BridgeConnection,
  type BridgesList,
  combinedBridges,
  type ListedBridge,
  type NewBridge
} from "../../manage/bridges/api.ts"
import { addressOfNode, madeBridgeName } from "../../config/madeBridges.ts"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import { ask, type Target } from "./askNode.ts"
import { gathered, print, type Told } from "./questions.ts"
import { aligned, bytesText, plain, spanText, timeText } from "./render.ts"

const stateText = ({ reason, retry_at, state }: BridgeConnection): string => {
  const more = reason === "" ? "" : `: ${plain(reason)}`
  return retry_at === null ? state + more : `${state} until ${timeText(retry_at)}${more}`
}

const droppedCount = ({ dropped }: ListedBridge): number =>
  Object.values(dropped).reduce((total, count) => total + count, 0)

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
      String(droppedCount(bridge)),
      timeText(bridge.since),
      stateText(bridge)
    ])
  ])

/** docs/bridges.md explains each reason. */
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

/** The bridges of all workers. Over HTTP, the node answers for the whole cluster. */
const known = (target: Target) =>
  Effect.map(
    gathered(target, (node) => node.bridges.list()),
    (all) => all.length === 1 ? all[0] : combinedBridges(all)
  )

export const bridgesList = (target: Target): Told =>
  Effect.flatMap(known(target), (answer) => print(target, answer, listLines))

export const bridgeShow = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    const { bridges } = yield* known(target)
    const found = bridges.find((one) => one.name === name)
    if (found === undefined) {
      const names = bridges.length === 0 ? "" : `. It has ${bridges.map((one) => one.name).join(", ")}`
      return yield* exitWith(ExitCode.Refused, [`emqttd: the node has no bridge ${plain(name)}${names}.`], "NotFound")
    }
    yield* print(target, found, detailLines)
  })

export const bridgeStart = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* ask(target, (node) => node.bridges.start({ params: { name } }))
    yield* print(target, { started: name }, () => [`started: ${name}`])
  })

export const bridgeStop = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* ask(target, (node) => node.bridges.stop({ params: { name } }))
    yield* print(target, { stopped: name }, () => [`stopped: ${name}`])
  })

// --- the commands of the original emqttd, which name a node and a topic --------------------------------------------

const options = ["qos", "prefix", "suffix", "queue"] as const

/** Reads options such as "qos=2,prefix=abc/". */
const readOptions = (text: string): Effect.Effect<Omit<NewBridge, "node" | "topic">, ExitWith> => {
  const given = new Map(
    text.split(",").filter((one) => one !== "").map((one) => {
      const at = one.indexOf("=")
      return at < 0 ? [one, ""] : [one.slice(0, at), one.slice(at + 1)]
    })
  )
  const unknown = [...given.keys()].find((key) => !options.some((one) => one === key))
  if (unknown !== undefined) return exitWith(ExitCode.Usage, [`Bad Option: ${plain(unknown)}`])
  const qos = ([0, 1, 2] as const).find((one) => String(one) === (given.get("qos") ?? "1"))
  const queue = given.get("queue")
  if (qos === undefined) return exitWith(ExitCode.Usage, ["emqttd: qos: expected 0, 1 or 2"])
  if (queue !== undefined && !/^[1-9]\d{0,8}$/.test(queue)) {
    return exitWith(ExitCode.Usage, ["emqttd: queue: expected a number of messages"])
  }
  return Effect.succeed({
    qos,
    prefix: given.get("prefix"),
    suffix: given.get("suffix"),
    queue: queue === undefined ? undefined : Number(queue)
  })
}

export const bridgeAdd = (target: Target, node: string, topic: string, given: string): Told =>
  Effect.gen(function* () {
    const payload = { node, topic, ...(yield* readOptions(given)) }
    const added = yield* ask(target, (client) => client.bridges.add({ payload }))
    yield* print(target, added, () => ["bridge is started."])
  })

export const bridgeRemove = (target: Target, node: string, topic: string): Told =>
  Effect.gen(function* () {
    const name = madeBridgeName({ address: addressOfNode(node) ?? node, topic })
    yield* ask(target, (client) => client.bridges.remove({ params: { name } }))
    yield* print(target, { removed: name }, () => ["bridge is stopped."])
  })

export const bridgeOptions = (target: Target): Told =>
  print(target, { options, example: "qos=2,prefix=abc/,suffix=/yxz,queue=1000" }, ({ example }) => [
    "Options:",
    "  qos     = 0, 1 or 2",
    "  prefix  = string",
    "  suffix  = string",
    "  queue   = integer",
    "Example:",
    `  ${example}`
  ])
