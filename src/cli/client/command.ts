// Lists `emqttd pub`, `sub` and `bench` in the help and the completions of emqttd. main.ts runs them.
import { Console, Effect, Option } from "effect"
import { Command, Completions, GlobalFlag } from "effect/cli"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { clientCompletions } from "./clientHelp.ts"
import { type ClientCommandName, clientCommands, isClientCommand } from "./options.ts"

const subcommand = (name: ClientCommandName) =>
  Command.make(
    name,
    {},
    () => exitWith(ExitCode.Usage, [`emqttd: write ${name} directly after emqttd, as in: ${example(name)}`])
  ).pipe(
    Command.withDescription(clientCommands[name].description),
    Command.withExamples(clientCommands[name].examples)
  )

const example = (name: ClientCommandName): string => clientCommands[name].examples[0]?.command ?? ""

export const clientSubcommands = [subcommand("pub"), subcommand("sub"), subcommand("bench")] as const

export const completionsWithClients: typeof GlobalFlag.Completions = GlobalFlag.Action({
  flag: GlobalFlag.Completions.flag,
  run: (shell, { command }) => {
    if (Option.isNone(shell)) return Effect.void
    const all = Completions.fromCommand(command)
    const subcommands = all.subcommands.map((known) =>
      isClientCommand(known.name) ? clientCompletions(known.name) : known
    )
    return Console.log(Completions.generate(command.name, shell.value, { ...all, subcommands }))
  }
})
