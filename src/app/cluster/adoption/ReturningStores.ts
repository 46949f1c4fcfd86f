// Recognizes a member that returns without the commits in its replica, as with an empty disk or from a disk snapshot.
// StoreGate.ts keeps such a process out until that replica is adopted, because a link would hand it the messages that
// are kept for the sessions in the replica.
import { Signal } from "../../../base/std/hooks.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import type { LocatedReplica } from "../../../cluster/storeReplicas/StoreReplicas.ts"
import { nodeOfWorker } from "../../../config/workerSettings.ts"
import type { Adoption } from "../../../manage/cluster/Adoption.ts"
import type { RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { hasMade } from "../../../store/replication/records.ts"
import type { NamedRecords } from "../../../store/ReplicatedRecords.ts"
import type { Claim } from "./Claim.ts"

/** If no adoption has begun this long after the first handshake of a process, it joins without one. In ms. */
const patienceMillis = 60_000

/** The newest replica of the store with which this node knows the member. One that cannot be read counts too. */
export const replicaOf = ({ routes, storeReplicas }: RestoredNode, member: string): LocatedReplica | undefined => {
  const known = routes.parts.replaced.sinceOf(member)
  return storeReplicas?.replicas.find(({ owner, position, since }) =>
    owner === member && (since === (known ?? since) || position.commit === 0)
  )
}

export const adoptionOf = (adoptions: NamedRecords<Adoption>, { owner, since }: { owner: string; since: number }) =>
  [...adoptions.all()].find((one) => one.member === owner && one.since === since)

export const areSiblings = (one: string, other: string): boolean =>
  one !== other && nodeOfWorker(one) !== undefined && nodeOfWorker(one) === nodeOfWorker(other)

interface Needs {
  readonly adoptions: NamedRecords<Adoption>
  readonly isUnderWay: (adoption: Adoption) => boolean
  readonly log: EventLog
  readonly now: () => number
}

export class ReturningStores {
  /** The replica of this member should be adopted. Called at each of its handshakes. */
  readonly onDue = new Signal<[member: string]>()
  private readonly node: RestoredNode
  private readonly needs: Needs
  /** The first and the last handshake of each process that waits. */
  private readonly waits = new Map<string, { readonly epoch: number; readonly since: number; lastAt: number }>()
  /**
   * The holder whose replica a waiting store lacks. Its report ends with its link, but the finding does not. It also
   * outlasts the process, because a worker restarts with its siblings.
   */
  private readonly lacking = new Map<string, Pick<Claim, "chosen" | "store"> & { readonly holder: string }>()

  constructor(node: RestoredNode, needs: Needs) {
    this.node = node
    this.needs = needs
  }

  mustWait(name: string, epoch: number, claim: Claim): boolean {
    const { needs: { adoptions, isUnderWay }, node: { links, reconciler, routes, version } } = this
    // Another member has let this process in, or its former one still has a link.
    if (this.isIn(name, epoch) || links.links.get(name)?.phase === "up" || version.heldBackBy.length > 0) return false
    if (this.lacksReplica(name, claim)) {
      this.lacking.set(name, {
        store: claim.store,
        chosen: claim.chosen,
        holder: replicaOf(this.node, name)?.holder ?? ""
      })
      this.onDue.emit(name)
      return this.isPatient(name, epoch)
    }
    const lacked = this.lacking.get(name)
    const isLacking = lacked?.store === claim.store && lacked.chosen === claim.chosen
    if (isLacking && this.isUnheard(lacked.holder)) return this.isPatient(name, epoch)
    // The holder still has the link of the former process, so the replica may have more commits than it has reported.
    if (claim.isUnused && replicaOf(this.node, name)?.isExact === false) return this.isPatient(name, epoch)
    const known = routes.parts.replaced.sinceOf(name)
    if (known === claim.since || claim.history === undefined || claim.chosen > 0) return false
    // The workers of a node link to each other, and a recovery broker cannot meet one that has a link to its name.
    const isSibling = (other: string) => claim.isWorker && areSiblings(name, other)
    if ([...adoptions.all()].some((one) => isSibling(one.member) && isUnderWay(one))) return true
    if (known === undefined) return false
    if (this.unadopted().some(isSibling)) return this.isPatient(name, epoch)
    const unheard = possibleHolders(this.node, name).filter((one) => this.isUnheard(one))
    return unheard.some((one) => links.peers.has(one) ? this.isPatient(name, epoch) : reconciler.awaited.awaits(one))
  }

  /** The absent members whose replicas have no adoption yet. */
  unadopted(): ReadonlyArray<string> {
    const { links, storeReplicas } = this.node
    return (storeReplicas?.replicas ?? []).flatMap((replica) =>
      links.peers.has(replica.owner) || replica.owner === links.self.name || adoptionOf(this.needs.adoptions, replica)
        ? []
        : replica.owner
    )
  }

  /** True for a member that has not said which replicas it holds. */
  isUnheard(name: string): boolean {
    return name !== this.node.membership.self && this.node.storeReplicas?.reports.has(name) === false
  }

  private isIn(name: string, epoch: number): boolean {
    const { membership } = this.node
    return membership.table.get(name)?.epoch === epoch && membership.present.includes(name)
  }

  private lacksReplica(name: string, { chosen, history, isUnused, since }: Claim): boolean {
    const replica = replicaOf(this.node, name)
    if (replica === undefined || history === undefined || replica.epoch < chosen) return false
    if (replica.position.commit === 0 || adoptionOf(this.needs.adoptions, replica) !== undefined) return false
    if (replica.since !== since) return true
    // The adoption would fence this store. If it has served since, the holder sets the replica aside instead.
    const isOlder = replica.position.commit < (history.starts[0]?.commit ?? 0)
    return isUnused && !isOlder && !hasMade(history, replica.position)
  }

  private isPatient(name: string, epoch: number): boolean {
    const { needs: { log, now }, waits } = this
    const former = waits.get(name)
    const wait = former?.epoch === epoch ? former : { epoch, since: now(), lastAt: 0 }
    const [wasPatient, isPatient] = [wait.lastAt - wait.since < patienceMillis, now() - wait.since < patienceMillis]
    wait.lastAt = now()
    waits.set(name, wait)
    if (wasPatient && !isPatient) {
      log.warning("cluster: a member joins without the adoption of its replica", { node: name }, clusterTrouble)
    }
    return isPatient
  }

  tick(now: number): void {
    for (const [name, { epoch, lastAt }] of this.waits) {
      if (now - lastAt > patienceMillis || this.isIn(name, epoch)) this.waits.delete(name)
    }
    for (const name of this.lacking.keys()) if (!this.waits.has(name)) this.lacking.delete(name)
  }
}

/** The members that may hold a replica of this one. Without its last status, that is each one on another machine. */
export const possibleHolders = (node: RestoredNode, owner: string): ReadonlyArray<string> => {
  const { membership, storeReplicas, version } = node
  const [status, own] = [owner, membership.self].map((name) => storeReplicas?.statuses.get(name))
  const members = membership.all.flatMap(({ name }) => name === owner ? [] : name)
  if (status !== undefined) return members.filter((name) => name === status.holder || name === status.successor)
  if (own === undefined || own.state === "off" || version.heldBackBy.length > 0) return []
  return members.filter((name) => !membership.machines.areSame(name, owner))
}
