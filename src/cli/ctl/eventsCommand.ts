// Defines the command `emqttd ctl events` with its help. events.ts does the work and is loaded only when it runs.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { namedArgument } from "./namedArgument.ts"

export const eventsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("events", {
    name: namedArgument("client-id", "The id of the client, or with --address its address"),
    isAddress: Flag.Boolean("address").pipe(
      Flag.withDescription("Show connections from an address that ended before they had a client id"),
      Flag.withDefault(false)
    )
  }, ({ isAddress, name }) =>
    Effect.gen(function* () {
      const { eventsOfAddress, eventsOfClient } = yield* Effect.promise(() => import("./events.ts"))
      yield* (isAddress ? eventsOfAddress : eventsOfClient)(yield* target, name)
    })).pipe(
      Command.withDescription(
        "Show what happened to a client lately: why it was refused or disconnected, and what was denied or dropped. Also works for clients that are away or were never let in."
      ),
      Command.withShortDescription("Show why a client is gone, and what was denied to it"),
      Command.withExamples([
        { command: "emqttd ctl events meter-17" },
        { command: "emqttd ctl events --address 192.168.1.20" }
      ])
    )
