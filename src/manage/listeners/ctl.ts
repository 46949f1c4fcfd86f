// `emqttd ctl listeners`. `emqttd ctl status` prints the listeners too.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { hostPort } from "../../platform/hostPort.ts"
import { namedArgument } from "../../terminal/flags.ts"
import { aligned } from "../../terminal/render.ts"
import { ask, askAndPrint, print } from "../ctl/subcommand.ts"
import type { ListenerStatus } from "./api.ts"

const name = namedArgument("name", "The listener's name, as in [listeners.<name>]")

export const listenerLines = (listeners: ReadonlyArray<ListenerStatus>): ReadonlyArray<string> =>
  aligned([
    ["NAME", "ADDRESS", "STATE", "CONNECTIONS"],
    ...listeners.map(({ address, connections, max_connections, name, port, state, type }) => [
      name,
      address.startsWith("unix:") ? `${type} ${address}` : `${type}://${hostPort(address, port)}`,
      state,
      `${connections} of ${max_connections}`
    ])
  ])

const list = Command.make("list", {}, () => askAndPrint((api) => api.listeners.list(), listenerLines)).pipe(
  Command.withDescription("List the listeners with address, state and number of clients")
)

const start = Command.make("start", { name }, ({ name }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.listeners.start({ params: { name } }))
    yield* print({ started: name }, () => [`listening: ${name}`])
  })).pipe(Command.withDescription("Open a listener, even if it is disabled in the settings"))

const stop = Command.make("stop", { name }, ({ name }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.listeners.stop({ params: { name } }))
    yield* print({ stopped: name }, () => [`stopped: ${name}`])
  })).pipe(
    Command.withDescription(
      "Close a listener until you start it again, and disconnect its clients. MQTT 5 clients get DISCONNECT 0x98."
    ),
    Command.withShortDescription("Close a listener and disconnect its clients")
  )

export const listenersCommand = Command.make("listeners").pipe(
  Command.withDescription("List, open and close the listeners"),
  Command.withExamples([{
    command: "emqttd ctl listeners stop tcp",
    description: "Stop accepting clients without TLS"
  }]),
  Command.withSubcommands([list, start, stop])
)
