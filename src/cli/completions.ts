// The flag --completions. It adds what the parser does not know: the options of `pub`, `sub` and `bench`, and the keys
// of settings.
import { Console, Effect, Option } from "effect"
import { Completions, GlobalFlag } from "effect/cli"
import { catalog } from "../app/settings/catalog.ts"
import { clientCompletions } from "./client/clientHelp.ts"
import { isClientCommand } from "./client/options.ts"

/** The user names tables such as `bridges.NAME`, so only the default listeners have known keys. */
const choiceOfKeys = (suffix: string) => ({
  _tag: "Choice" as const,
  values: [...catalog.knownKeys]
    .flatMap(([table, keys]) => keys.map((key) => `${table}.${key}${suffix}`))
    .flatMap((key) => key.startsWith("listeners.*") ? [key.replace("*", "tcp"), key.replace("*", "ws")] : key)
    .filter((key) => !key.includes("*"))
})

/** The commands whose arguments are keys, and what follows a key. */
const keySuffixes = new Map([
  ["emqttd ctl config get", ""],
  ["emqttd ctl config set", "="],
  ["emqttd ctl config unset", ""]
])

const completed = (command: Completions.CommandDescriptor, path = command.name): Completions.CommandDescriptor => {
  const { flags, name, subcommands } = command
  if (isClientCommand(name) && path === `emqttd ${name}`) return clientCompletions(name)
  const suffix = keySuffixes.get(path)
  return {
    ...command,
    // Each subcommand inherits --set, and so many lists would make the script slow to load.
    flags: flags.map((flag) => path === "emqttd" && flag.name === "set" ? { ...flag, type: choiceOfKeys("=") } : flag),
    arguments: command.arguments.map((one) => suffix === undefined ? one : { ...one, type: choiceOfKeys(suffix) }),
    subcommands: subcommands.map((one) => completed(one, `${path} ${one.name}`))
  }
}

export const completions: typeof GlobalFlag.Completions = GlobalFlag.Action({
  flag: GlobalFlag.Completions.flag,
  run: (shell, { command }) =>
    Option.isNone(shell)
      ? Effect.void
      : Console.log(Completions.generate(command.name, shell.value, completed(Completions.fromCommand(command))))
})
