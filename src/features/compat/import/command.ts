// Defines the command `emqttd import` with its help. importSettings.ts does the work and is loaded only when the
// command runs.
import { Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { switchFlag, textFlag } from "../../../base/terminal/flags.ts"
import type { Catalog } from "../../../config/Catalog.ts"

export const importCommand = (catalog: Catalog) =>
  Command.make("import", {
    file: Argument.String("file").pipe(
      Argument.withDescription(
        "The other broker's settings: mosquitto.conf, emq.conf, emqttd.config, rewrite.config, emqx.conf, cluster.hocon, or an env file or Compose file of EMQX"
      )
    ),
    output: textFlag("output", "FILE", "Write the result to this new file (default: standard output)").pipe(
      Flag.withAlias("o")
    ),
    isForApp: Flag.withHidden(switchFlag("for-app", "Complete the settings of the app for Home Assistant"))
  }, ({ file, isForApp, output }) =>
    Effect.gen(function* () {
      if (isForApp) {
        const { printCompleteSettings } = yield* Effect.promise(() => import("./app/completeSettings.ts"))
        return yield* printCompleteSettings(catalog, file)
      }
      const { importSettings } = yield* Effect.promise(() => import("./importSettings.ts"))
      yield* importSettings(catalog, file, output)
    })).pipe(
      Command.withDescription("Convert the settings of another broker: Mosquitto, the original emqttd, EMQ or EMQX"),
      Command.withExamples([
        { command: "emqttd import /etc/mosquitto/mosquitto.conf --output emqttd.toml" }
      ])
    )
