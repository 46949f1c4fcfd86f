// Runs the steps of a walk (walkQueue.ts) in the turn of the session or the shared group that has the queue.
import { Effect } from "effect"
import { stepsPerSlice } from "../../base/otp/inSlices.ts"
import { GroupQueue } from "../../broker/session/groups/GroupQueue.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import type { Session } from "../../broker/session/Session.ts"
import { NotFound, refuse, type Refused } from "../errors.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { askSession, noSession } from "../sessions/handlers.ts"
import type { Queue } from "./walkQueue.ts"

export const queueOfSession = (find: Effect.Effect<Session, NotFound>): Queue => ({
  inTurn: Effect.fnUntraced(function* <A>(run: (subQueues: ReadonlyArray<Outgoing>) => A) {
    const session = yield* find
    const gone = Effect.suspend(() => new NotFound({ message: noSession(session.clientId) }))
    const step = (): Effect.Effect<A, NotFound | Refused> => {
      // The node that has the client's newer session responds.
      if (session.inCluster?.isOutdated === true) return gone
      if (session.isLeaving || session.movedMessages?.isHolding === true) {
        return Effect.fail(refuse("the session is moving to another node. Try again."))
      }
      // An idle session must not get an `Outgoing`.
      return Effect.succeed(run(session.pending + session.inbox.messageCount === 0 ? [] : [session.outgoing]))
    }
    return yield* Effect.flatten(
      askSession<Effect.Effect<A, NotFound | Refused>>((respond) =>
        session.command({ _tag: "Step", run: () => respond(step()), onEnded: () => respond(gone) })
      )
    )
  })
})

/** Without a key, the queue is empty. */
export const queueOfGroup = (node: Parts<"groups" | "scheduler">, key: string | undefined): Queue => ({
  inTurn: (run) =>
    runInSlices(node, function* () {
      yield stepsPerSlice
      const queue = key === undefined ? undefined : node.groups.get(key)
      // Messages that members have given back are older than those of the main sub-queue.
      return run(queue instanceof GroupQueue ? queue.subQueues.all.map(({ outgoing }) => outgoing).reverse() : [])
    })
})
