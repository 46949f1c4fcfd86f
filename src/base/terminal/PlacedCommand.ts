// Lets commands from several folders stand in one list, in the order of the help.
import type { Command } from "effect/cli"
import type { ExitWith } from "./Exit.ts"

/** `R` are the services that its parents provide. */
export interface PlacedCommand<R = Command.CommandContext<"emqttd">> {
  readonly position: number
  readonly command: Command.Command<string, never, unknown, ExitWith, R | Command.Environment>
}

/** The type forgets the name and the flags of the command. */
export const placed = <Name extends string, Input, Shared, R>(
  position: number,
  command: Command.Command<Name, Input, Shared, ExitWith, R>
) => ({ position, command: command as Command.Command.Any as Command.Command<string, never, unknown, ExitWith, R> })

export const inOrder = <One extends { readonly position: number; readonly command: unknown }>(
  all: ReadonlyArray<One>
): ReadonlyArray<One["command"]> =>
  all.toSorted((one, other) => one.position - other.position).map(({ command }) => command)
