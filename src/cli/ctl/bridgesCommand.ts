// Defines the command `emqttd ctl bridges` with its help. bridges.ts does the work and is loaded only when a command
// runs.
import { Effect, Option } from "effect"
import { Argument, Command } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { namedArgument } from "./namedArgument.ts"

const name = namedArgument("name", "The name of the bridge, as in [bridges.<name>]")

/** The original emqttd identifies a bridge by a node and a topic, not by a name. */
const nodeOr = namedArgument("name", "The name of the bridge, or the address of another broker with a topic")
const topic = Argument.String("topic").pipe(
  Argument.withDescription("The topic filter of a bridge that is not in the settings"),
  Argument.optional
)

export const bridgesCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./bridges.ts"))

  const list = Command.make("list", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).bridgesList(yield* target)
    })).pipe(Command.withDescription("List the bridges with state, rates, waiting and dropped messages"))

  const show = Command.make("show", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).bridgeShow(yield* target, name)
    })).pipe(
      Command.withDescription(
        "Show the details of a bridge: why it is not connected, what waits, and what was dropped"
      ),
      Command.withShortDescription("Show the details of a bridge"),
      Command.withExamples([{ command: "emqttd ctl bridges show cloud" }])
    )

  const start = Command.make("start", {
    name: nodeOr,
    topic,
    options: Argument.String("options").pipe(
      Argument.withDescription("As in qos=2,prefix=abc/,suffix=/yxz,queue=1000"),
      Argument.optional
    )
  }, ({ name, options, topic }) =>
    Effect.gen(function* () {
      const { bridgeAdd, bridgeStart } = yield* questions
      if (Option.isNone(topic)) return yield* bridgeStart(yield* target, name)
      yield* bridgeAdd(yield* target, name, topic.value, Option.getOrElse(options, () => ""))
    })).pipe(
      Command.withDescription(
        "Start a bridge of the settings. With a topic, make a bridge that sends its messages to another broker."
      ),
      Command.withShortDescription("Start a bridge"),
      Command.withExamples([
        { command: "emqttd ctl bridges start cloud" },
        { command: "emqttd ctl bridges start 10.0.0.2:1883 'sensors/#' qos=2,prefix=hall/" }
      ])
    )

  const stop = Command.make("stop", { name: nodeOr, topic }, ({ name, topic }) =>
    Effect.gen(function* () {
      const { bridgeRemove, bridgeStop } = yield* questions
      if (Option.isNone(topic)) return yield* bridgeStop(yield* target, name)
      yield* bridgeRemove(yield* target, name, topic.value)
    })).pipe(
      Command.withDescription(
        "Stop a bridge until you start it again. Its messages are kept. With a topic, remove the bridge that was made for it."
      ),
      Command.withShortDescription("Stop a bridge")
    )

  const options = Command.make("options", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).bridgeOptions(yield* target)
    })).pipe(Command.withDescription("Show the options of a bridge that is made for a topic"))

  return Command.make("bridges").pipe(
    Command.withDescription("Show, start and stop the bridges to other brokers"),
    Command.withExamples([{ command: "emqttd ctl bridges list" }]),
    Command.withSubcommands([list, show, start, stop, options])
  )
}
