// Defines the command `emqttd ctl dashboard` with its help. dashboard.ts does the work and is loaded only when the
// command runs.
import { Effect } from "effect"
import { Command } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"

export const dashboardCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("dashboard", {}, () =>
    Effect.gen(function* () {
      const { dashboard } = yield* Effect.promise(() => import("./dashboard.ts"))
      yield* dashboard(yield* target)
    })).pipe(
      Command.withDescription(
        "Print a link that opens the pages of the node in a browser and logs you in as administrator. It works once, within ten minutes."
      ),
      Command.withShortDescription("Print a link that logs a browser in"),
      Command.withExamples([
        { command: "emqttd ctl dashboard" },
        { command: 'xdg-open "$(emqttd ctl dashboard)"', description: "Open it at once" }
      ])
    )
