// Defines the command `emqttd ctl trace` with its help. trace.ts does the work and is loaded only when it runs.
import { Effect, Option } from "effect"
import { Command, Flag } from "effect/cli"
import { payloadForms } from "../../trace/PayloadForm.ts"
import type { TraceSubject } from "../../trace/TraceFilter.ts"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { namedArgument } from "./namedArgument.ts"

const flags = {
  payload: Flag.Literals("payload", payloadForms).pipe(
    Flag.withDescription("Show payloads only by their size, or also the first 1,024 bytes as text or hex"),
    Flag.withDefault("size")
  ),
  seconds: Flag.Int("seconds").pipe(
    Flag.withMetavar("N"),
    Flag.withDescription("End after N seconds, at most 3,600 (default: 600)"),
    Flag.optional
  )
}

export const traceCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const following = (subject: TraceSubject, argument: string, about: string, description: string) =>
    Command.make(
      subject,
      { value: namedArgument(argument, about), ...flags },
      ({ payload, seconds, value }) =>
        Effect.gen(function* () {
          const { trace } = yield* Effect.promise(() => import("./trace.ts"))
          yield* trace(yield* target, { subject, value, payload, seconds: Option.getOrUndefined(seconds) })
        })
    ).pipe(Command.withDescription(description))

  return Command.make("trace").pipe(
    Command.withDescription(
      "Follow live what clients send and get, and what the broker denies and drops, until Ctrl-C. -> is a packet from the client, <- one to it."
    ),
    Command.withShortDescription("Follow live what clients send and get"),
    Command.withExamples([
      { command: "emqttd ctl trace client meter-17" },
      { command: "emqttd ctl trace topic 'plant/+/alarm' --payload text" },
      { command: "emqttd ctl trace address 10.0.4.0/24 --seconds 60" }
    ]),
    Command.withSubcommands([
      following("client", "client-id", "The id of the client, which need not be connected yet", "Follow one client"),
      following("topic", "filter", "A topic filter, as in SUBSCRIBE", "Follow the messages of matching topics"),
      following("address", "network", "An address, or a network such as 10.0.0.0/8", "Follow the clients of a network")
    ])
  )
}
