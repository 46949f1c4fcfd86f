// Defines the command line: its commands and flags, their help, and the response to wrong usage. config/ loads the
// settings; each subcommand has a file of its own, which is loaded when the command runs. Every failure is printed
// once, on stderr, and has its own exit code.
import * as NodeServices from "@effect/platform-node/NodeServices"
import { Console, Effect } from "effect"
import { Argument, CliConfig, CliError, CliOutput, Command, Flag, GlobalFlag } from "effect/cli"
import packageJson from "../../package.json" with { type: "json" }
import { features } from "../app/features.ts"
import { catalog, loadSettings } from "../app/settings/catalog.ts"
import { ExitCode, type ExitWith, exitWith, jsonError } from "../base/terminal/Exit.ts"
import { optional, qosFlag, requiredFlag, switchFlag, textFlag } from "../base/terminal/flags.ts"
import { inOrder, placed, type PlacedCommand } from "../base/terminal/PlacedCommand.ts"
import { filesOf, type LoadedSettings, type SettingsInvalid, withoutSources } from "../config/loadSettings.ts"
import { logFormats, logLevels } from "../config/Settings.ts"
import type { Assignment } from "../config/SettingsSource.ts"
import type { CtlCommand } from "../manage/ctl/subcommand.ts"
import type { CommandHost, Commands } from "../manage/feature/Commands.ts"
import { clientSubcommands } from "./client/command.ts"
import { completions } from "./completions.ts"
import { ctlCommand } from "./ctl/command.ts"
import { helpText, shortcutNames } from "./helpText.ts"
import { initCommand } from "./init/command.ts"
import { passwdCommand } from "./passwd/command.ts"
import { collectHangUps } from "./reloadSettings.ts"
import { storeCommand } from "./store/command.ts"
import { adviceFor, suggestCommand } from "./suggestCommand.ts"

const choice = <const Choices extends ReadonlyArray<string>>(name: string, choices: Choices, description: string) =>
  optional(Flag.withMetavar(Flag.Literals(name, choices), "WORD"), description)

const base = Command.make("emqttd").pipe(
  Command.withSharedFlags({
    config: textFlag(
      "config",
      "FILE",
      "Read the settings from this TOML or YAML file (default: $EMQTTD_CONFIG, ./emqttd.toml or /etc/emqttd/emqttd.toml)"
    ).pipe(Flag.withAlias("c")),
    port: textFlag("port", "N", "Set the port of the tcp listener (listeners.tcp.port, default 1883)").pipe(
      Flag.withAlias("p")
    ),
    host: textFlag(
      "host",
      "ADDRESS",
      "Set the address of the tcp listener (listeners.tcp.address, default 0.0.0.0)"
    ),
    data: textFlag("data", "DIRECTORY", "Keep the node's state in this directory (node.data_dir, default ./data)"),
    logLevel: choice("log-level", logLevels, "Log messages of this level and above (log.level, default info)"),
    logFormat: choice("log-format", logFormats, "Set the format of log lines (log.format, default auto)"),
    nodeName: textFlag("node-name", "NAME", "Name this node (node.name, default emqttd@127.0.0.1)"),
    cluster: requiredFlag(
      "cluster",
      "HOST:PORT",
      "Join the cluster of this member (cluster.peers); repeat the flag for more members"
    ).pipe(Flag.atLeast(0)),
    clusterToken: textFlag(
      "cluster-token",
      "TOKEN",
      "Join with this token of emqttd ctl cluster invite (cluster.token)"
    ),
    clusterTokenFile: textFlag("cluster-token-file", "FILE", "Read the token from this file (cluster.token_file)"),
    clusterListen: textFlag(
      "cluster-listen",
      "HOST:PORT",
      "Accept connections from other nodes on this address (cluster.listen)"
    ),
    workers: textFlag("workers", "N", "Run this many processes on the same ports (node.workers, default 1)"),
    clusterSecretFile: textFlag(
      "cluster-secret-file",
      "FILE",
      "Read the secret that all nodes of the cluster share from this file (cluster.secret_file)"
    ),
    storedSettings: choice(
      "stored-settings",
      ["on", "off", "ignore"],
      "Use the stored settings, switch them off, or start without them to repair them (admin.stored_settings, default on)"
    ),
    set: requiredFlag(
      "set",
      "KEY=VALUE",
      "Change any setting, as in --set session.max_inflight=64; repeat the flag for more settings"
    ).pipe(Flag.atLeast(0))
  })
)

type Flags = Effect.Success<typeof base>

const shortcuts: ReadonlyArray<
  readonly [name: Exclude<keyof Flags, "config" | "set" | "cluster">, flag: string, path: string]
> = [
  ["port", "--port", "listeners.tcp.port"],
  ["host", "--host", "listeners.tcp.address"],
  ["data", "--data", "node.data_dir"],
  ["logLevel", "--log-level", "log.level"],
  ["logFormat", "--log-format", "log.format"],
  ["nodeName", "--node-name", "node.name"],
  ["workers", "--workers", "node.workers"],
  ["storedSettings", "--stored-settings", "admin.stored_settings"],
  ["clusterToken", "--cluster-token", "cluster.token"],
  ["clusterTokenFile", "--cluster-token-file", "cluster.token_file"],
  ["clusterListen", "--cluster-listen", "cluster.listen"],
  ["clusterSecretFile", "--cluster-secret-file", "cluster.secret_file"]
]

/** Later assignments win. `--set` comes first, so a flag for the same setting, such as `--port`, overrides it. */
const assignmentsOf = Effect.fnUntraced(function* (flags: Flags): Effect.fn.Return<Array<Assignment>, ExitWith> {
  const assignments: Array<Assignment> = []
  for (const text of flags.set) {
    const [key = "", ...value] = text.split("=")
    if (value.length === 0 || key.trim() === "") {
      return yield* badUsage([`--set ${text}: expected KEY=VALUE, as in --set session.max_inflight=64`])
    }
    const path = key.trim().split(".")
    assignments.push({ path, value: value.join("=").trim(), origin: `--set ${path.join(".")}` })
  }
  if (flags.cluster.length > 0) {
    assignments.push({ path: ["cluster", "peers"], value: flags.cluster.join(","), origin: "--cluster" })
  }
  for (const [name, flag, path] of shortcuts) {
    const value = flags[name]
    if (value !== undefined) assignments.push({ path: path.split("."), value, origin: flag })
  }
  return assignments
})

const tryHelp = "Try 'emqttd --help'."

const badUsage = (lines: ReadonlyArray<string>) =>
  exitWith(ExitCode.Usage, [...lines.map((line) => `emqttd: ${line}`), tryHelp])

/**
 * Prints each error on a line of stderr. If all errors come from flags, the exit code says wrong usage, not wrong
 * configuration.
 */
const tellErrors = ({ exitCode, errors }: SettingsInvalid) =>
  errors.every((error) => error.startsWith("--")) ? badUsage(errors) : exitWith(exitCode, errors)

const settingsOf = Effect.fnUntraced(function* (flags: Flags, atStart?: LoadedSettings) {
  const options = { file: flags.config, flags: yield* assignmentsOf(flags), membership: atStart?.membership }
  return yield* Effect.catchTag(loadSettings(options), "SettingsInvalid", (invalid) =>
    Effect.gen(function* () {
      const { loadOverStored } = yield* Effect.promise(() => import("../app/settings/storedOnDisk.ts"))
      return (yield* loadOverStored(options)) ?? (yield* invalid)
    }))
})

const settings = (flags: Flags) => Effect.catchTag(settingsOf(flags), "SettingsInvalid", tellErrors)

const allSettings = Effect.gen(function* () {
  const loaded = yield* settings(yield* base)
  const { addStoredSettings } = yield* Effect.promise(() => import("./addStoredSettings.ts"))
  return yield* addStoredSettings(loaded)
})

const check = Command.make("check", {}, () =>
  Effect.gen(function* () {
    const loaded = yield* allSettings
    const { check } = yield* Effect.promise(() => import("./check.ts"))
    yield* check(loaded)
  })).pipe(
    Command.withDescription(
      "Check the settings without starting the broker. Exit code 0 if they are valid; else 78, with each error and its line. It is 78 too while a changed default of an upgrade waits for your decision."
    ),
    Command.withShortDescription("Check the settings without starting the broker"),
    Command.withExamples([{ command: "emqttd check --config /etc/emqttd/emqttd.toml" }])
  )

const dump = Command.make("dump", {
  json: switchFlag("json", "Print JSON instead of TOML")
}, ({ json }) =>
  Effect.gen(function* () {
    const loaded = yield* allSettings
    const { renderJson, renderToml } = yield* Effect.promise(() => import("../config/renderSettings.ts"))
    const files = filesOf(loaded)
    if (!json && files.some((file) => file !== loaded.file)) {
      yield* Console.log(`# Read in this order: ${files.map((file) => JSON.stringify(file)).join(", ")}\n`)
    }
    yield* Console.log((json ? renderJson : renderToml)(loaded.settings).trimEnd())
  })).pipe(
    Command.withDescription(
      "Print all settings with the values that the broker would use, from defaults, store, file, environment and flags"
    ),
    Command.withShortDescription("Print all settings with their present values"),
    Command.withExamples([
      { command: "emqttd config dump --config my.toml", description: "Print them as TOML" },
      { command: "emqttd config dump --json", description: "Print them as JSON, for programs" }
    ])
  )

const config = Command.make("config").pipe(
  Command.withDescription("Show the settings"),
  Command.withSubcommands([dump])
)

/**
 * Reads the settings for `ctl`, which needs only the path of the node's socket. Errors in other settings cause one
 * warning on stderr.
 */
const locationOfNode = Effect.fnUntraced(function* (flags: Flags) {
  return yield* Effect.catchTag(settingsOf(flags), "SettingsInvalid", (invalid) =>
    Effect.gen(function* () {
      if (invalid.errors.every((error) => error.startsWith("--"))) return yield* tellErrors(invalid)
      const { locateNode } = yield* Effect.promise(() => import("./ctl/locateNode.ts"))
      const settings = yield* locateNode(flags.config, yield* assignmentsOf(flags))
      if (settings === undefined) return yield* tellErrors(invalid)
      yield* Console.error(
        "emqttd: the settings have errors (run emqttd check to see them). The running node is asked nevertheless."
      )
      return withoutSources(settings)
    }))
})

const ctlWith = (subcommands: ReadonlyArray<CtlCommand>, ofFeatures: ReadonlyArray<Commands>) =>
  ctlCommand(
    subcommands,
    Effect.flatMap(base, locationOfNode),
    Effect.map(base, ({ config, data }) => config !== undefined || data !== undefined),
    ofFeatures.find(({ findLogin }) => findLogin !== undefined)?.findLogin
  )
const initFlags = Effect.flatMap(
  base,
  (flags) => Effect.map(assignmentsOf(flags), (assignments) => ({ config: flags.config, assignments }))
)
const host: CommandHost = { settings: Effect.flatMap(base, settings), allSettings, catalog }

const aclTest = Command.make("test", {
  client: textFlag("client", "ID", "Use this client id (default: the one that the user is bound to, or client)"),
  user: textFlag("user", "NAME", "Use this user name (default: none, an anonymous client)"),
  address: textFlag("address", "IP", "Let the client connect from this address (default 127.0.0.1)"),
  listener: textFlag("listener", "NAME", "Let the client use this listener (default tcp)"),
  certificateName: textFlag(
    "certificate-cn",
    "NAME",
    "Use this common name of the client's certificate (default: none)"
  ),
  tenant: textFlag("tenant", "TENANT", "Let the client belong to this tenant. --user is the name within it"),
  claim: requiredFlag("claim", "NAME=VALUE", "Give the client a token with this claim. Repeat a name for a list")
    .pipe(Flag.atLeast(0)),
  qos: qosFlag("Set the QoS of the PUBLISH, or the QoS that the SUBSCRIBE requests (default 0)"),
  retain: switchFlag("retain", "Set the RETAIN flag of the PUBLISH"),
  action: Argument.Literals("action", ["publish", "subscribe"]).pipe(Argument.withDescription("The client's request")),
  topic: Argument.String("topic").pipe(
    Argument.withDescription("A topic name for publish, a topic filter for subscribe")
  )
}, (question) =>
  Effect.gen(function* () {
    const loaded = yield* allSettings
    const { aclTest } = yield* Effect.promise(() => import("./aclTest.ts"))
    return yield* aclTest(loaded, {
      ...question,
      address: question.address ?? "127.0.0.1",
      listener: question.listener ?? "tcp",
      qos: Number(question.qos) as 0 | 1 | 2
    }).pipe(Effect.catchTag("QuestionInvalid", ({ error }) => badUsage([error])))
  })).pipe(
    Command.withDescription(
      "Show the access rule that decides about a request, with file and line. Exit code 0 if it allows the request, 1 if it denies it."
    ),
    Command.withShortDescription("Show the access rule that decides about a request"),
    Command.withExamples([
      { command: "emqttd acl test --config my.toml --user bob --address 10.0.0.7 subscribe 'plant/#'" },
      { command: "emqttd acl test --client sensor-1 --qos 1 --retain publish plant/boiler" }
    ])
  )

const acl = Command.make("acl").pipe(
  Command.withDescription("Test the access rules"),
  Command.withSubcommands([aclTest])
)

const emqttdWith = (ofCtl: ReadonlyArray<CtlCommand>, ofFeatures: ReadonlyArray<Commands>) =>
  base.pipe(
    Command.withHandler((flags) =>
      Effect.gen(function* () {
        const { hangUp } = yield* collectHangUps
        const loaded = yield* settings(flags)
        const { runNode } = yield* Effect.promise(() => import("./runNode.ts"))
        // The same flags were valid when `loaded` was read, so wrong usage here is a defect.
        const load = (atStart?: LoadedSettings) => Effect.catchTag(settingsOf(flags, atStart), "ExitWith", Effect.die)
        return yield* runNode(loaded, { load, hangUp, version: packageJson.version })
      }).pipe(Effect.scoped)
    ),
    Command.withDescription(
      "Run an MQTT broker for MQTT 3.1, 3.1.1 and 5. Without a subcommand, emqttd starts the broker."
    ),
    Command.withExamples([
      { command: "emqttd init", description: "Set up a first user and TLS" },
      { command: "emqttd", description: "Start with the defaults: MQTT on port 1883, data in ./data" },
      { command: "emqttd --config /etc/emqttd/emqttd.toml", description: "Start with a configuration file" },
      { command: "emqttd --port 1884 --data /tmp/emqttd --log-level debug", description: "Change a few settings" },
      {
        command: "emqttd ctl cluster invite",
        description: "Print the line with which another machine joins this node"
      },
      { command: "emqttd --cluster 10.0.0.1 --cluster-secret-file /etc/emqttd/secret", description: "Join a cluster" },
      {
        command: "EMQTTD_ACCESS__ANONYMOUS=anywhere emqttd",
        description: "Change a setting with an environment variable"
      },
      { command: "emqttd check --config my.toml", description: "Check a configuration file" },
      { command: "emqttd config dump", description: "Print all settings" },
      { command: "emqttd sub -t '#' -v", description: "Print the messages of a broker" },
      { command: "emqttd ctl status", description: "Show whether the broker on this machine is healthy" },
      { command: "emqttd ctl alerts list", description: "Show what is wrong, and what to do about it" }
    ]),
    Command.withSubcommands([
      ...inOrder<PlacedCommand>([
        placed(10, initCommand(initFlags, ofFeatures.flatMap(({ initStep }) => initStep ?? []))),
        placed(20, check),
        placed(30, config),
        placed(40, acl),
        placed(70, ctlWith(ofCtl, ofFeatures)),
        placed(80, storeCommand(host.settings, ofFeatures.flatMap(({ store = [] }) => store))),
        placed(110, passwdCommand),
        ...ofFeatures.flatMap(({ emqttd = [] }) => emqttd)
      ]),
      ...clientSubcommands
    ])
  )

/** The command with all its subcommands. The manual page is generated from it too. */
export const loadEmqttd = async () => {
  const [{ ctlCommands }, ...ofFeatures] = await Promise.all([
    import("./ctl/ctlCommands.ts"),
    ...features.flatMap(({ management }) => management?.commands?.(host) ?? [])
  ])
  return emqttdWith(ctlCommands(ofFeatures), ofFeatures)
}

/** The library puts suggestions on lines of their own. This joins them to the message. */
const oneLine = (message: string): string =>
  message.replace(
    /\s*Did you mean this\?\s*(\S+(?:\s+\S+)*)\s*$/,
    (_, meant: string) => `; did you mean ${meant.split(/\s+/).join(" or ")}?`
  )

const usageError = (emqttd: Command.Command.Any, error: CliError.CliError): string => {
  if (error._tag !== "UnknownSubcommand") return oneLine(error.message)
  const { message } = new CliError.UnknownSubcommand({ ...error, suggestions: [] })
  return message + suggestCommand(emqttd, shortcutNames, { parent: error.parent ?? [], word: error.subcommand })
}

/** Prints the whole help only on request, or if a subcommand is missing. Other wrong usage gets a line or two. */
const presenter = (emqttd: Command.Command.Any): CliOutput.Presenter => ({
  present: (event) => {
    switch (event._tag) {
      case "Help":
        return event.reason === "Requested" ? Console.log(helpText(event.helpDoc)) : Console.error(
          `${helpText(event.helpDoc)}\n\n${event.commandPath.join(" ").replace(" ", ": ")}: a subcommand is missing`
        )
      case "Version":
        return Console.log(`${event.name} ${event.version}`)
      case "InvalidInvocation": {
        const lines = [
          ...event.errors.map((error) => `emqttd: ${usageError(emqttd, error)}`),
          ...adviceFor(event.commandPath),
          `Try '${event.commandPath.join(" ")} --help'.`
        ]
        // The parser has failed, so the flag has no value yet.
        const asJson = event.commandPath[1] === "ctl" && process.argv.includes("--json")
        return Console.error(asJson ? jsonError("Invalid", lines) : lines.join("\n"))
      }
    }
  }
})

/** Flags that every command accepts. */
export const cliConfig = CliConfig.make({ builtIns: [GlobalFlag.Help, GlobalFlag.Version, completions] })

/** Each of these takes a value. */
const flagsOfStart = ["-c", "-p", "--config", "--cluster", "--set", ...shortcuts.map(([, flag]) => flag)]

/** True if the words are only flags of the broker and their values. */
const isStart = (words: ReadonlyArray<string>): boolean =>
  words.every((word, at) =>
    word.startsWith("-") ? flagsOfStart.includes(word.replace(/=.*/s, "")) : flagsOfStart.includes(words[at - 1] ?? "")
  )

const run = (emqttd: ReturnType<typeof emqttdWith>) =>
  emqttd.pipe(
    Command.run({ version: packageJson.version }),
    Effect.catchIf(
      CliError.isCliError,
      (error) => error._tag !== "ShowHelp" ? badUsage([error.message]) : exitWith(ExitCode.Usage, [])
    ),
    Effect.provide(NodeServices.layer),
    Effect.provideService(CliOutput.Presenter, presenter(emqttd)),
    Effect.provideService(CliConfig.CliConfig, cliConfig)
  )

/** The whole program. A failure carries the exit code. A broker would keep all subcommands in its memory. */
export const main: Effect.Effect<void, ExitWith> = Effect.flatMap(
  Effect.promise(async () => isStart(process.argv.slice(2)) ? emqttdWith([], []) : loadEmqttd()),
  run
)
