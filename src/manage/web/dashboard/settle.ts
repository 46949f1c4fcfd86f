// Makes a login or a logout count on all nodes.
import { Effect } from "effect"
import { storeFailing } from "../../../store/alerts.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { awaitReplicas } from "../../cluster/awaitReplicas.ts"
import type { Parts } from "../../server/NodeParts.ts"

/**
 * Waits until a login or a logout is on disk and on the other nodes, because the next request may reach any of them.
 * It also works while the store fails: then the operator needs the dashboard most. Returns false in that case.
 */
export const settle = async (
  { clusteredNode, journal, log }: Parts<"clusteredNode" | "journal" | "log">
): Promise<boolean> => {
  const stored = awaitBatch(journal, journal.barrier()).pipe(Effect.timeout(2_000), Effect.isSuccess)
  const [isStored] = await Promise.all([Effect.runPromise(stored), awaitReplicas(clusteredNode)])
  if (!isStored) log.warning("a login or logout is in force but not on disk yet", {}, storeFailing)
  return isStored
}
