// Asks a question of `emqttd init`, and ends the command at wrong usage.
import { Effect } from "effect"
import { askLine } from "../../base/terminal/askLine.ts"
import { ExitCode, type ExitWith, exitWith } from "../../base/terminal/Exit.ts"
import { plain } from "../../base/terminal/render.ts"

export const badUsage = (message: string) => exitWith(ExitCode.Usage, [`emqttd: ${plain(message)}`])

export const askOrEnd = (question: string): Effect.Effect<string, ExitWith> =>
  Effect.flatMap(
    askLine(question),
    (line) => line === undefined ? badUsage("the input has ended. Nothing was changed.") : Effect.succeed(line)
  )
