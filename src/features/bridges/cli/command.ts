// Defines the command `emqttd bridge` with its help. bridgeTest.ts does the work and is loaded only when the command
// runs.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import type { ExitWith } from "../../../base/terminal/Exit.ts"
import { switchFlag, textFlag } from "../../../base/terminal/flags.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"

export const bridgeCommand = <R>(settings: Effect.Effect<LoadedSettings, ExitWith, R>) => {
  const test = Command.make("test", {
    publish: textFlag("publish", "TOPIC", "Also publish one message to this topic at the remote broker"),
    sameId: switchFlag(
      "same-id",
      "Use the client id of the bridge itself. The remote broker then disconnects the running bridge."
    ),
    json: switchFlag("json", "Print JSON, for programs"),
    name: Argument.String("name").pipe(Argument.withDescription("The name of the bridge, as in [bridges.<name>]"))
  }, (asked) =>
    Effect.gen(function* () {
      const loaded = yield* settings
      const { bridgeTest } = yield* Effect.promise(() => import("./bridgeTest.ts"))
      yield* bridgeTest(loaded, asked)
    })).pipe(
      Command.withDescription(
        "Connect to each address of a bridge step by step: name, TCP, TLS, WebSocket, CONNACK, and SUBACK for each topic that comes in. " +
          "The first step that fails says what is wrong and what to do, and the exit code is 69. A running broker is not needed, and its bridge stays connected."
      ),
      Command.withShortDescription("Connect to the remote broker of a bridge, and show which step fails"),
      Command.withExamples([
        { command: "emqttd bridge test cloud --config /etc/emqttd/emqttd.toml", description: "Test [bridges.cloud]" },
        { command: "emqttd bridge test cloud --publish test/bridge", description: "Also publish a message there" }
      ])
    )

  return Command.make("bridge").pipe(
    Command.withDescription("Test the bridges to other brokers"),
    Command.withSubcommands([test])
  )
}
