// `emqttd ctl listeners`. `emqttd ctl status` prints the listeners too.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { namedArgument } from "../../base/terminal/flags.ts"
import { listenerLines } from "../ctl/statusLines.ts"
import { ask, askAndPrint, inHelp, print } from "../ctl/subcommand.ts"

const name = namedArgument("name", "The listener's name, as in [listeners.<name>]")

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
  Command.withSubcommands([list, start, stop]),
  inHelp("Set-up", 3)
)
