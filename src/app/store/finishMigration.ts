// Finishes the migration of a node's store while the node serves its clients (store/migration/EngineMigration.ts). In a
// cluster it begins when the cluster's version has risen, and the members take turns, so that only one has the load.
// A single node comes here only if its disk was full at the start.
import { Effect, Schedule } from "effect"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { storeTrouble } from "../../store/alerts.ts"

/** A member that has failed is "idle" until its next attempt, so it holds nobody up. */
type Turn = "idle" | "waiting" | "running"

const turnOf = requestKind<void, Turn>("store migration")

const askMillis = 500
const retryMillis = 10_000
/** Leaves the store to the commits between two steps. */
const pause = Effect.sleep(5)

export const finishMigration = Effect.fnUntraced(function* (node: Parts<"clusteredNode" | "engine" | "log">) {
  const { clusteredNode, engine, log } = node
  const migration = engine?.migration
  let turn: Turn = migration?.isFinished === false ? "waiting" : "idle"
  clusteredNode?.requests.serve(turnOf, () => turn)
  if (migration?.isFinished !== false) return
  const attempt = Effect.gen(function* () {
    turn = "waiting"
    // Each member writes today's rows at once, because new behaviour may need their fields.
    yield* migration.begin
    while (clusteredNode !== undefined && (yield* isAnotherFirst(clusteredNode))) yield* Effect.sleep(askMillis)
    turn = "running"
    yield* migration.finish(pause)
  })
  const attempts = attempt.pipe(
    Effect.ensuring(Effect.sync(() => turn = "idle")),
    Effect.tapError(({ message: reason }) =>
      Effect.sync(() => log.warning("store: the migration has failed, and is tried again", { reason }, storeTrouble))
    ),
    Effect.retry(Schedule.spaced(retryMillis))
  )
  yield* Effect.forkScoped(Effect.andThen(clusteredNode?.version.whenCurrent ?? Effect.void, attempts))
})

/** The waiting member with the first name begins. The turns are no lock, so silence counts as "idle". */
const isAnotherFirst = ({ links: { peers, self }, requests }: ClusteredNode): Effect.Effect<boolean> =>
  Effect.promise(async () => {
    const areFirst = [...peers.keys()].map(async (peer) => {
      const result = await requests.ask(turnOf, peer, undefined)
      return "response" in result &&
        (result.response === "running" || (result.response === "waiting" && peer < self.name))
    })
    return (await Promise.all(areFirst)).includes(true)
  })
