// Defines the command `emqttd copy` with its help. copyRetained.ts does the work and is loaded only when the command
// runs.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import type { ExitWith } from "../../../base/terminal/Exit.ts"
import { requiredFlag, switchFlag, textFlag } from "../../../base/terminal/flags.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"

/** `settings` identify the node that gets the messages. */
export const copyCommand = <R>(settings: Effect.Effect<LoadedSettings, ExitWith, R>) => {
  const retained = Command.make("retained", {
    from: requiredFlag("from", "HOST[:PORT]", "Copy from this broker (default port 1883, or 8883 with --tls)"),
    tls: switchFlag("tls", "Connect to the other broker with TLS"),
    ca: textFlag("ca", "FILE", "Trust the certificate authority in this file (default: those of the system)"),
    user: textFlag("user", "NAME", "Log in to the other broker with this user name"),
    passwordFile: textFlag(
      "password-file",
      "FILE",
      "Read the password for the other broker from the first line of this file"
    ),
    topic: requiredFlag("topic", "FILTER", "Copy only topics that match this filter (default #)").pipe(
      Flag.withDefault("#")
    ),
    to: textFlag(
      "to",
      "HOST[:PORT]",
      "Connect to this node at this address (default: a tcp listener that the running node reports)"
    ),
    toUser: textFlag("to-user", "NAME", "Log in to this node with this user name"),
    toPasswordFile: textFlag(
      "to-password-file",
      "FILE",
      "Read the password for this node from the first line of this file"
    ),
    replace: switchFlag("replace", "Also replace retained messages that this node already has"),
    json: switchFlag("json", "Print JSON, for programs")
  }, (asked) =>
    Effect.gen(function* () {
      const { copyRetained } = yield* Effect.promise(() => import("./copyRetained.ts"))
      yield* copyRetained((yield* settings).settings, asked)
    })).pipe(
      Command.withDescription(
        "Copy the retained messages of another broker to the running node, or to the store of a stopped node"
      ),
      Command.withExamples([
        {
          command: "emqttd copy retained --from 10.0.0.5",
          description: "Copy everything that an anonymous client may read there"
        },
        { command: "emqttd copy retained --from old.example:8883 --tls --user admin --password-file secret" },
        {
          command: "emqttd copy retained --from 10.0.0.5 --topic 'zigbee2mqtt/#'",
          description: "Copy only some topics"
        }
      ])
    )

  return Command.make("copy").pipe(
    Command.withDescription("Copy data from another broker"),
    Command.withSubcommands([retained])
  )
}
