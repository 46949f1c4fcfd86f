// Defines the command `emqttd ctl cluster` with its help. clusterQuestions.ts does the work and is loaded only when a
// command runs.
import { Effect } from "effect"
import { Command } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import { namedArgument } from "./namedArgument.ts"
import type { Target } from "./askNode.ts"

/** `target` finds the node that the command asks. */
export const clusterCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./clusterQuestions.ts"))

  const status = Command.make("status", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).clusterStatus(yield* target)
    })).pipe(
      Command.withDescription(
        "List the members as this node sees them. Exit code 0 if it sees more than half of them, else 1."
      ),
      Command.withShortDescription("List the members")
    )

  const join = Command.make("join", {
    address: namedArgument("host:port", "The cluster address of any member")
  }, ({ address }) =>
    Effect.gen(function* () {
      yield* (yield* questions).clusterJoin(yield* target, address)
    })).pipe(
      Command.withDescription(
        "Join the cluster of a member. This lasts until the next start: to join at every start, set cluster.peers."
      ),
      Command.withShortDescription("Join the cluster of a member"),
      Command.withExamples([{ command: "emqttd ctl cluster join 10.0.0.1:4370" }])
    )

  const leave = Command.make("leave", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).clusterLeave(yield* target)
    })).pipe(
      Command.withDescription("Leave the cluster. The other nodes stop counting this node as a member."),
      Command.withShortDescription("Leave the cluster")
    )

  const remove = Command.make("remove", {
    node: namedArgument("node", "The name of a dead member that will not come back")
  }, ({ node }) =>
    Effect.gen(function* () {
      yield* (yield* questions).clusterRemove(yield* target, node)
    })).pipe(
      Command.withDescription("Remove a dead member on all nodes, with all messages that they keep for it"),
      Command.withShortDescription("Remove a dead member"),
      Command.withExamples([{ command: "emqttd ctl cluster remove emqttd@10.0.0.3" }])
    )

  return Command.make("cluster").pipe(
    Command.withDescription("Show and change the cluster of this node"),
    Command.withExamples([{ command: "emqttd ctl cluster status", description: "List the members" }]),
    Command.withSubcommands([status, join, leave, remove])
  )
}
