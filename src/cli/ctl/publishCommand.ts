// Defines the command `emqttd ctl publish` with its help. publish.ts does the work and is loaded only when a command
// runs.
import { Effect, Option } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { namedArgument } from "./namedArgument.ts"

export const publishCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("publish", {
    topic: namedArgument("topic", "The topic, without wildcards"),
    message: Argument.String("message").pipe(
      Argument.withDescription("The message (default: everything from standard input)"),
      Argument.optional
    ),
    qos: Flag.Literals("qos", ["0", "1", "2"]).pipe(
      Flag.withDescription("With 1 and 2 the command ends when the message is stored"),
      Flag.withDefault("0")
    ),
    retain: Flag.Boolean("retain").pipe(
      Flag.withDescription("Keep the message for later subscribers. An empty message deletes the kept one."),
      Flag.withDefault(false)
    )
  }, ({ message, qos, retain, topic }) =>
    Effect.gen(function* () {
      const { publish } = yield* Effect.promise(() => import("./publish.ts"))
      const level = qos === "0" ? 0 : qos === "1" ? 1 : 2
      yield* publish(yield* target, { topic, message: Option.getOrUndefined(message), qos: level, retain })
    })).pipe(
      Command.withDescription("Publish a message through the node, without a connection and without access rules"),
      Command.withShortDescription("Publish a message"),
      Command.withExamples([
        { command: "emqttd ctl publish lamps/kitchen on --retain" },
        { command: "emqttd ctl publish firmware --qos 1 < image.bin" }
      ])
    )
