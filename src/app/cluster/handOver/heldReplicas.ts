// The replicas that a leaving member holds. Their owners make new ones elsewhere, so no hand-over moves them.
import { untilNone } from "../../../base/otp/until.ts"
import { someOf } from "../../../base/std/text.ts"
import type { HeldState, RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"

/** An owner begins its snapshot within this time, in ms. */
const beginMillis = 3_000

const absentOwners = ({ membership: { self }, storeReplicas }: RestoredNode): ReadonlyArray<string> =>
  [...Map.groupBy(storeReplicas?.replicas ?? [], ({ owner }) => owner)].flatMap(([owner, [first]]) =>
    first?.holder === self && !storeReplicas?.reports.has(owner) ? owner : []
  )

/** A member that has just left has released its replica, which may not be deleted yet. */
export const untilReleased = (node: RestoredNode) =>
  untilNone(
    () => absentOwners(node).filter((owner) => node.membership.table.get(owner)?.status === "left").length,
    beginMillis
  )

/** The replica of an absent member may be the only copy of its store. */
export const strandedReplicas = (node: RestoredNode): ReadonlyArray<HeldState> => {
  const owners = absentOwners(node)
  const reason = `it has the replica of ${someOf(owners)}, which is absent. Start or remove that member first`
  return owners.length === 0 ? [] : [{ kind: "replicas", count: owners.length, reason }]
}

/** Waits while an owner can get another holder, so that its store has two copies throughout. */
export const untilReplaced = ({ membership: { machines, self }, storeReplicas }: RestoredNode) => {
  const { reports = new Map<string, never>(), statuses } = storeReplicas ?? {}
  const hasChoice = (owner: string) =>
    [...reports].some(([name, { refusal }]) => refusal === "" && !machines.areSame(name, owner))
  const moving = () =>
    [...statuses?.values() ?? []].filter(({ holder, owner }) =>
      holder === self && reports.has(owner) && hasChoice(owner)
    )
  return untilNone(() => moving().length, beginMillis, () => moving().some(({ successor }) => successor !== ""))
}
