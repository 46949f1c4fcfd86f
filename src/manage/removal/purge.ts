// Deletes what this node has of removed tenants and users, as soon as it learns of a removal. It repeats the search
// with a back-off, because a session or a record may still be on its way from another node. The repeats never
// end after the removal of a tenant, because a node may return after months.
import { Effect, Queue, type Scope } from "effect"
import { keyOfTenant } from "../../access/tenants/Tenant.ts"
import type { TenantChange } from "../../access/tenants/Tenants.ts"
import { backoffMillis } from "../../base/std/backoff.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { sessionIdOf } from "../../config/sessionIds.ts"
import { defect } from "../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { storeTrouble } from "../../store/alerts.ts"
import type { Parts } from "../server/NodeParts.ts"

type Needs = Parts<
  | "builtIn"
  | "clusteredNode"
  | "currentSettings"
  | "extensions"
  | "features"
  | "scheduler"
  | "services"
  | "sessions"
  | "trafficWatch"
>

/** Asks a node how many removals it has not finished. */
export const removalProgress = requestKind<undefined, number>("removal progress", { limitMillis: 1_000 })

const firstPauseMillis = 1_000
const longestPauseMillis = 3_600_000
const retryMillis = 5_000
/** The start waits this long, so that no client resumes a session that is to go. */
const startMillis = 10_000

const purgeOnce = Effect.fnUntraced(function* (node: Needs) {
  const { log, removals } = node.services
  const { unfinished } = removals
  if (unfinished.length === 0 && !removals.hasTenants) return
  const [{ Sweep }, { Target }] = yield* Effect.promise(() =>
    Promise.all([import("./Sweep.ts"), import("./Target.ts")])
  )
  const counts = yield* new Sweep(node, Target.ofRemovals(node, unfinished), "delete").run
  for (const removal of unfinished) removals.finish(removal)
  if (counts.size === 0) return
  const namesOf = (kind: string) => unfinished.flatMap(({ name, of }) => of === kind ? name : []).join() || undefined
  log.always("info", "removal: data deleted", {
    tenant: namesOf("tenant"),
    user_name: namesOf("user"),
    ...Object.fromEntries(counts)
  })
})

/** A node that was away may get messages for the successor in this very turn. So this cannot wait for slices. */
const dismissPredecessor = ({ sessions }: Parts<"sessions">, { after, before }: TenantChange): void => {
  if (before === undefined || after === undefined || after.generation <= before.generation) return
  const prefix = sessionIdOf("", keyOfTenant(before))
  for (const session of sessions.all()) {
    if (!session.connected || !session.clientId.startsWith(prefix)) continue
    session.command({ _tag: "Step", run: () => session.dismiss(ReasonCode.NotAuthorized, "its tenant was removed") })
  }
}

export const startPurge = Effect.fnUntraced(function* (node: Needs): Effect.fn.Return<void, never, Scope.Scope> {
  const { log, removals } = node.services
  const news = yield* Queue.sliding<true>(1)
  let repeats = 0
  removals.learned.listen((of) => {
    if (of === "tenant") repeats = 0
    Queue.offerUnsafe(news, true)
  })
  node.builtIn.tenants.changed.listen((change) => dismissPredecessor(node, change))
  node.clusteredNode?.requests.serve(removalProgress, () => removals.unfinished.length)
  const purge = purgeOnce(node).pipe(
    Effect.catch(({ message: reason }) =>
      Effect.sync(() => log.warning("removal: waits for the store", { reason }, storeTrouble))
    ),
    Effect.catchDefect((cause) =>
      Effect.sync(() => log.error("removal: failed, and is repeated", { defect: String(cause) }, defect))
    )
  )
  const pause = Effect.suspend(() => {
    if (removals.unfinished.length > 0) return Effect.timeoutOption(Queue.take(news), retryMillis)
    if (!removals.hasTenants) return Effect.asSome(Queue.take(news))
    return Effect.timeoutOption(Queue.take(news), backoffMillis(firstPauseMillis, longestPauseMillis, repeats++))
  })
  if (removals.unfinished.length > 0) yield* Effect.timeoutOption(purge, startMillis)
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(pause, purge)))
})
