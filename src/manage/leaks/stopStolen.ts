// Deletes the wills and delayed messages of stolen credentials, and counts them on all nodes. Each one is also checked
// when it is due, so one that this search misses on its way between nodes is not published either.
import { Effect } from "effect"
import type { Stopped } from "../../access/leaks/Leaks.ts"
import { sumOf } from "../../base/std/collections.ts"
import type { Session } from "../../broker/session/Session.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { Missing } from "../combining.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { dropWill } from "../sessions/endSession.ts"
import { SessionSteps } from "../sessions/SessionSteps.ts"

type Needs = Parts<"delayed" | "leaks" | "removals" | "scheduler" | "sessions">

const stopRequest = requestKind<ReadonlyArray<string>, Stopped>("stop stolen credentials")

const stopWill = (session: Session): void => {
  if (session.lastWill?.stopIfStolen(session.services, session.clientId) === true) dropWill(session)
}

export const stopStolen = Effect.fnUntraced(function* (node: Needs) {
  const { delayed, leaks, removals, sessions } = node
  const steps = new SessionSteps()
  // The removal of a user or tenant revokes certificates too. It counts and deletes their data itself.
  yield* runInSlices(node, function* () {
    for (const session of Array.from(sessions.all())) {
      const isStolen = session.lastWill?.stolenCredential(leaks) !== undefined
      if (isStolen && !removals.endsClient(session.clientId, session.userName ?? undefined)) {
        steps.add(session, stopWill)
      }
      yield 4
    }
    for (const one of Array.from(delayed.values())) {
      yield !removals.endsClient(one.publisher, one.userName, one.receivedAt) && delayed.stopIfStolen(one) ? 16 : 2
    }
  })
  yield* steps.done
})

const total = (all: ReadonlyArray<Stopped>): Stopped => ({
  wills: sumOf(all, (one) => one.wills),
  delayed_messages: sumOf(all, (one) => one.delayed_messages)
})

const stopAndCount = (node: Needs, credentials: ReadonlyArray<string>): Effect.Effect<Stopped> =>
  Effect.map(stopStolen(node), () => total(credentials.flatMap((one) => node.leaks.takeStopped(one) ?? [])))

export const serveStops = (node: Needs & Parts<"clusteredNode">): void =>
  node.clusteredNode?.requests.serve(stopRequest, (credentials) => Effect.runPromise(stopAndCount(node, credentials)))

/** Call it after the other nodes have got the markers or revocations of these credentials. */
export const stopOnAllNodes = Effect.fnUntraced(function* (
  node: Needs & Parts<"clusteredNode">,
  credentials: ReadonlyArray<string>
) {
  const counts = [yield* stopAndCount(node, credentials)]
  const missing: Array<Missing> = []
  if (node.clusteredNode !== undefined) {
    const { otherNodes, requests } = node.clusteredNode
    yield* Effect.promise(() =>
      Promise.all(Array.from(new Set([...otherNodes.workers, ...otherNodes.members()]), async (peer) => {
        const result = await requests.ask(stopRequest, peer, credentials)
        if ("response" in result) counts.push(result.response)
        else missing.push({ node: peer, reason: result.reason })
      }))
    )
  }
  return { ...total(counts), missing }
})
