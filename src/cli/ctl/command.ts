// Defines the command `emqttd ctl` with its help. questions.ts and the HTTP client are loaded only when a command runs.
// Invariant: exit code 0 if the node carried out the command or is healthy, 1 if it refused or reports a problem, 69 if
// it cannot be reached.
import { Effect, Option } from "effect"
import { Command, Flag } from "effect/cli"
import { remoteEnvironment } from "../../config/environment.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { pluginsCommand } from "../../manage/plugins/ctl.ts"
import { bridgesCommand } from "../../manage/bridges/ctl.ts"
import { messageRulesCommand } from "../../manage/messageRules/ctl.ts"
import { clusterCommand } from "../../manage/cluster/ctl.ts"
import { bansCommand } from "../../manage/bans/ctl.ts"
import { keysCommand } from "../../manage/keys/ctl.ts"
import { usersCommand } from "../../manage/users/ctl.ts"
import { aclCommand } from "../../manage/accessRules/ctl.ts"
import { dashboardCommand } from "../../manage/dashboard/ctl.ts"
import { publishCommand } from "../../manage/messages/ctl.ts"
import { traceCommand } from "../../manage/trace/ctl.ts"
import { diagnosticsCommand, logCommand, settingsCommand } from "../../manage/support/ctl.ts"
import { eventsCommand } from "../../manage/events/ctl.ts"
import { clientsCommand } from "../../manage/clients/ctl.ts"
import { sessionsCommand } from "../../manage/sessions/ctl.ts"
import { subscriptionsCommand } from "../../manage/subscriptions/ctl.ts"
import { retainedCommand } from "../../manage/retained/ctl.ts"
import { topicsCommand } from "../../manage/topics/ctl.ts"
import { attentionCommand, loadCommand } from "../../manage/overview/ctl.ts"
import { listenersCommand } from "../../manage/listeners/ctl.ts"
import { type ExitWith, JsonErrors } from "../Exit.ts"
import { Target } from "./verb.ts"

const text = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), Flag.optional)

const shared = Command.make("ctl").pipe(
  Command.withSharedFlags({
    socket: Flag.String("socket").pipe(
      Flag.withMetavar("FILE"),
      Flag.withDescription(
        "Ask the node on this socket file (default: admin.socket in the data directory, see --data and --config)"
      ),
      Flag.optional
    ),
    url: text("url", "URL", "Ask a remote node over HTTP, as in https://host:18083 (default: $EMQTTD_CTL_URL)"),
    key: text(
      "key",
      "NAME:SECRET",
      "Use this API key with --url. Other users of this machine can see it, so prefer $EMQTTD_CTL_KEY or --key-file"
    ),
    keyFile: text("key-file", "FILE", "Read the API key from the first line of this file"),
    cacert: text("cacert", "FILE", "Trust the authority in this PEM file with --url"),
    json: Flag.Boolean("json").pipe(Flag.withDescription("Print JSON, for programs"), Flag.withDefault(false))
  })
)

const limit = Flag.Int("limit").pipe(
  Flag.withMetavar("N"),
  Flag.withDescription("Show at most this many entries (up to 10,000)"),
  Flag.optional
)

/**
 * `settings` reads the settings that lead to the node's socket. It runs only without --socket and --url. `namesNode`
 * returns true if a flag says where these settings are. Then EMQTTD_CTL_URL does not count.
 */
export const ctlCommand = <R>(
  settings: Effect.Effect<LoadedSettings, ExitWith, R>,
  namesNode: Effect.Effect<boolean, never, R>
) => {
  const target = Effect.gen(function* () {
    const { cacert, json, key, keyFile, socket, url } = yield* shared
    const isRemote = Option.isSome(url) ||
      (Option.isNone(socket) && remoteEnvironment().url !== undefined && !(yield* namesNode))
    if (isRemote) {
      const { remoteNode } = yield* Effect.promise(() => import("./remoteNode.ts"))
      const remote = yield* remoteNode({
        url: Option.getOrUndefined(url),
        key: Option.getOrUndefined(key),
        keyFile: Option.getOrUndefined(keyFile),
        cacert: Option.getOrUndefined(cacert)
      })
      return { json, socket: remote.url, remote }
    }
    if (Option.isSome(socket)) return { json, socket: socket.value }
    const loaded = yield* settings
    const { otherSockets, socketOf } = yield* Effect.promise(() => import("./askNode.ts"))
    return { json, socket: yield* socketOf(loaded.settings), others: otherSockets(loaded.settings) }
  })
  const withTarget = Command.provideEffect(
    Target,
    Effect.gen(function* () {
      const client = Effect.gen(function* () {
        const node = yield* target
        const { NodeClient } = yield* Effect.promise(() => import("./NodeClient.ts"))
        return new NodeClient(node.remote ?? [node.socket, ...node.others ?? []])
      })
      const context = yield* Effect.context<Effect.Services<typeof client>>()
      return { client: yield* Effect.cached(Effect.provideContext(client, context)) }
    })
  )
  const questions = Effect.promise(() => import("./questions.ts"))

  const status = Command.make("status", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).status(yield* target)
    })).pipe(
      Command.withDescription(
        "Show the state of the node. Exit code 0 if it is healthy, 1 if it is not, 69 if it does not answer."
      ),
      Command.withShortDescription("Show the state of the node"),
      Command.withExamples([
        { command: "emqttd ctl status", description: "Ask the node of ./emqttd.toml or ./data" },
        {
          command: "emqttd ctl status --socket /var/lib/emqttd/emqttd.sock --json",
          description: "Use it as a health check"
        }
      ])
    )

  const tree = Command.make("tree", { limit }, ({ limit }) =>
    Effect.gen(function* () {
      yield* (yield* questions).tree(yield* target, Option.getOrUndefined(limit))
    })).pipe(
      Command.withDescription("Show the supervision tree: the running parts and how often each was restarted"),
      Command.withExamples([
        { command: "emqttd ctl tree", description: "Show the first ten sessions and connections" },
        { command: "emqttd ctl tree --limit 0", description: "Show no sessions and connections" }
      ])
    )

  const counters = Command.make("counters", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).counters(yield* target)
    })).pipe(
      Command.withDescription("Show all counters since the start, one a line"),
      Command.withExamples([{
        command: "emqttd ctl counters | grep dropped",
        description: "Show dropped messages by reason"
      }])
    )

  const reload = Command.make("reload", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).reload(yield* target)
    })).pipe(
      Command.withDescription(
        "Read settings, access rules and certificates again, like SIGHUP. The command prints all faults, and then exits with 1."
      ),
      Command.withShortDescription("Read settings, access rules and certificates again, like SIGHUP"),
      Command.withExamples([{ command: "emqttd ctl reload", description: "Apply changes of the configuration file" }])
    )

  return shared.pipe(
    Command.withDescription("Show the state of a running node, and change it"),
    Command.withExamples([
      { command: "emqttd ctl status", description: "Show health and number of clients" },
      { command: "emqttd ctl status --data /var/lib/emqttd", description: "Ask the node with this data directory" },
      { command: "emqttd ctl clients list --limit 20 --json", description: "List 20 clients as JSON" },
      { command: "emqttd ctl clients kick meter-17", description: "Disconnect a client" },
      { command: "emqttd ctl listeners stop ws", description: "Close a listener" }
    ]),
    Command.withSubcommands([
      status,
      loadCommand.pipe(withTarget),
      attentionCommand.pipe(withTarget),
      reload,
      tree,
      listenersCommand.pipe(withTarget),
      clientsCommand.pipe(withTarget),
      sessionsCommand.pipe(withTarget),
      subscriptionsCommand.pipe(withTarget),
      topicsCommand.pipe(withTarget),
      retainedCommand.pipe(withTarget),
      eventsCommand.pipe(withTarget),
      traceCommand.pipe(withTarget),
      logCommand.pipe(withTarget),
      settingsCommand.pipe(withTarget),
      diagnosticsCommand.pipe(withTarget),
      bansCommand.pipe(withTarget),
      usersCommand.pipe(withTarget),
      aclCommand.pipe(withTarget),
      keysCommand.pipe(withTarget),
      publishCommand.pipe(withTarget),
      clusterCommand.pipe(withTarget),
      bridgesCommand.pipe(withTarget),
      messageRulesCommand.pipe(withTarget),
      pluginsCommand.pipe(withTarget),
      dashboardCommand.pipe(withTarget),
      counters
    ]),
    Command.provideSync(JsonErrors, ({ json }) => json)
  )
}
