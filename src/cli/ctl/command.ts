// Defines the command `emqttd ctl`: the flags that name the node, and its subcommands.
// Exit code 0 if the node carried out the command or is healthy, 1 if it refused or reports a problem, 69 if it cannot
// be reached.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { features } from "../../app/features.ts"
import { type ExitWith, JsonErrors } from "../../base/terminal/Exit.ts"
import { switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { inOrder } from "../../base/terminal/PlacedCommand.ts"
import { remoteEnvironment } from "../../config/environment.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { FindLogin } from "../../manage/ctl/remoteNode.ts"
import { type CtlCommand, helpGroups, Target } from "../../manage/ctl/subcommand.ts"

const byTask = (subcommands: ReadonlyArray<CtlCommand>) =>
  helpGroups.map((group) => ({ group, commands: inOrder(subcommands.filter((one) => one.group === group)) }))

const base = Command.make("ctl").pipe(
  Command.withSharedFlags({
    socket: textFlag(
      "socket",
      "FILE",
      "Ask the node on this socket file (default: admin.socket in the data directory, see --data and --config)"
    ),
    url: textFlag("url", "URL", "Ask a remote node over HTTP, as in https://host:18083 (default: $EMQTTD_CTL_URL)"),
    key: textFlag(
      "key",
      "NAME:SECRET",
      "Use this API key with --url. Other users of this machine can see it, so prefer $EMQTTD_CTL_KEY or --key-file"
    ),
    keyFile: textFlag("key-file", "FILE", "Read the API key from the first line of this file"),
    cacert: textFlag("cacert", "FILE", "Trust the CA in this PEM file with --url"),
    json: switchFlag("json", "Print JSON, for programs")
  })
)

/**
 * `settings` reads the settings that lead to the node's socket. It runs only without --socket and --url. `namesNode`
 * returns true if a flag says where these settings are. Then EMQTTD_CTL_URL does not count.
 */
export const ctlCommand = <R>(
  subcommands: ReadonlyArray<CtlCommand>,
  settings: Effect.Effect<LoadedSettings, ExitWith, R>,
  namesNode: Effect.Effect<boolean, never, R>,
  findLogin: FindLogin | undefined
) => {
  const findNode = Effect.fnUntraced(function* (flags: Effect.Success<typeof base>) {
    const { socket, url } = flags
    if (url !== undefined || (socket === undefined && remoteEnvironment().url !== undefined && !(yield* namesNode))) {
      const { remoteNode } = yield* Effect.promise(() => import("../../manage/ctl/remoteNode.ts"))
      return yield* remoteNode(flags, findLogin)
    }
    if (socket !== undefined) return [socket] as const
    const { socketsOf } = yield* Effect.promise(() => import("./locateNode.ts"))
    return yield* socketsOf((yield* settings).settings)
  })

  /** The node is looked for when a subcommand first needs it, so wrong usage and help work without one. */
  const target = Effect.fnUntraced(function* (flags: Effect.Success<typeof base>) {
    const client = Effect.gen(function* () {
      const node = yield* findNode(flags)
      const { NodeClient } = yield* Effect.promise(() => import("../../manage/ctl/NodeClient.ts"))
      const { resourcesOf } = yield* Effect.promise(() => import("../../manage/resources.ts"))
      return new NodeClient(resourcesOf(features), node)
    })
    return { client: yield* Effect.cached(Effect.provideContext(client, yield* Effect.context<R>())) }
  })

  return base.pipe(
    Command.withDescription("Show the state of a running node, and change it"),
    Command.withExamples([
      { command: "emqttd ctl status", description: "Show health and number of clients" },
      { command: "emqttd ctl alerts list", description: "Show what is wrong, and what to do about it" },
      { command: "emqttd ctl status --data /var/lib/emqttd", description: "Ask the node with this data directory" },
      { command: "emqttd ctl clients list --limit 20 --json", description: "List 20 clients as JSON" },
      { command: "emqttd ctl clients kick meter-17", description: "Disconnect a client" },
      { command: "emqttd ctl listeners stop ws", description: "Close a listener" }
    ]),
    Command.withSubcommands(byTask(subcommands)),
    Command.provideEffect(Target, target),
    Command.provideSync(JsonErrors, ({ json }) => json)
  )
}
