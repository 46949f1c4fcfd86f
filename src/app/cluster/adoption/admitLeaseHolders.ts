// Lets the table of members decide which processes get a link, if `cluster.ownership` is "database".
// Invariant: a process that has lost its lease gets no link, because the sessions in its memory are outdated. Once the
// cluster uses the table of owners, a node without the setting gets none either.
import { Refusal } from "../../../cluster/links/handshake.ts"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import type { PreparedNode } from "../ClusteredNode.ts"

export const admitLeaseHolders = (
  { cluster, links, membership }: Pick<PreparedNode, "cluster" | "links" | "membership">,
  lease: HeldLease
): void => {
  /** The epoch of each member's last holder. It outlives the member's row for as long as gossip knows the member. */
  const epochs = new Map<string, number>()
  const isReplaced = (name: string, epoch: number) => epoch < (epochs.get(name) ?? 0)

  lease.onRoster = () => {
    for (const name of epochs.keys()) if (membership.table.get(name) === undefined) epochs.delete(name)
    for (const { epoch, name } of lease.watch.members) epochs.set(name, epoch)
    for (const { epoch, name } of links.peers.values()) {
      if (isReplaced(name, epoch)) cluster.post(() => links.drop(name, "another process has the lease of this member"))
    }
  }
  lease.onRoster()

  const { admits } = links
  links.admits = (name, epoch) => isReplaced(name, epoch) ? Refusal.Adopted : admits(name, epoch)
  links.requiresLease = () => lease.isRequired
  // A node that reaches the database learns it from there.
  links.onAdopted = () => {
    if (lease.safeMillis <= 0) lease.lose()
  }
}
