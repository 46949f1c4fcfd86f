// Decides in each handshake whether the store of the other node may serve, and obeys such a decision about the own
// store. A part of the cluster. A refused node needs no operator: it waits for the adoption of its former store, sets an
// adopted store aside, and restarts with an epoch above that of the recovery broker.
// Invariant: once the record of an adoption is known, only its recovery broker gets a link with that store.
import { Deferred, Effect } from "effect"
import type { BusPart, Peer } from "../../../cluster/Bus.ts"
import { type Identity, reasonOf, Refusal } from "../../../cluster/links/handshake.ts"
import type { LinkGate, Objection } from "../../../cluster/links/Link.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { Adoption, Consent, Proposal } from "../../../manage/cluster/Adoption.ts"
import type { ClusteredNode, RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"
import type { Counters } from "../../../metrics/Counters.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import type { NamedRecords } from "../../../store/ReplicatedRecords.ts"
import type { ReplicationLog } from "../../../store/replication/ReplicationLog.ts"
import { storeIdOf } from "../../../store/workers/storedMember.ts"
import { type Claim, claimOf, maxStarts } from "./Claim.ts"
import { ReturningStores } from "./ReturningStores.ts"

/** A member that agrees promises to link to no process of the dead member until the record has had time to arrive. */
export const proposeAdoption = requestKind<Proposal, Consent>("propose adoption")
const promiseMillis = 15_000
/**
 * A node waits for an adoption until the members that have refused it are silent for this long, in ms. It outlasts a
 * restart or a short partition, in which the node would begin empty sessions that replace the adopted ones.
 */
const silenceMillis = 300_000

/** Why this process has to end. The next start must exceed `epoch`, and must set the store aside if `store` is set. */
export interface Expulsion {
  readonly reason: string
  readonly epoch: number
  readonly store?: string
}

interface GateNeeds {
  readonly adoptions: NamedRecords<Adoption>
  /** Set for a recovery broker. Its own records may be outdated, so the gate of its host decides. */
  readonly host: ClusteredNode | undefined
  /** False if this node adopts no replicas, so that no process should wait for that. */
  readonly adopts: boolean
  readonly replication: ReplicationLog | undefined
  readonly counters: Counters
  readonly log: EventLog
  readonly now: () => number
}

export class StoreGate implements BusPart, LinkGate {
  readonly returning: ReturningStores
  readonly expulsion = Deferred.makeUnsafe<Expulsion>()
  private readonly node: RestoredNode
  private readonly needs: GateNeeds
  private readonly promises = new Map<string, { readonly host: string; readonly until: number }>()
  /** The members that make this node wait, each with the time of its last refusal. */
  private readonly waitsFor = new Map<string, number>()
  /** True after the first link to another machine. */
  private hasMetOthers = false

  constructor(node: RestoredNode, needs: GateNeeds) {
    this.node = node
    this.needs = needs
    this.returning = new ReturningStores(node, { ...needs, isUnderWay: (adoption) => this.isUnderWay(adoption) })
    node.requests.serveAtOnce(proposeAdoption, (proposal, respond, peer) => respond(this.consent(proposal, peer)))
    needs.adoptions.keysChange.listen(() => node.cluster.post(() => this.fence()))
  }

  get claim(): string {
    return JSON.stringify(this.own)
  }

  private get own(): Claim {
    const { needs: { counters, host, replication }, node: { membership, storedMember } } = this
    const published = counters.messages_received_qos1_total + counters.messages_received_qos2_total
    return {
      store: storeIdOf(storedMember),
      since: storedMember.since,
      chosen: storedMember.chosen ?? 0,
      history: replication && { ...replication.history, starts: replication.history.starts.slice(-maxStarts) },
      isUnused: published === 0 && !this.hasMetOthers,
      isWorker: membership.machines.workers.size > 0,
      host: host?.membership.self
    }
  }

  /** Set while this node must serve no client, because it has no routes and its sessions are elsewhere. */
  get closedBecause(): string | undefined {
    if (Deferred.isDoneUnsafe(this.expulsion)) return "this node has to restart after the adoption of its store"
    if (this.waitsFor.size === 0) return undefined
    const { links, membership: { machines } } = this.node
    // The other members follow the one that has let this node in.
    const isIn = [...links.peers.keys()].some((name) => !machines.workers.has(name))
    return isIn ? undefined : "this node waits for the adoption of its former store"
  }

  // --- other nodes -------------------------------------------------------------------------------------------------

  objection(theirs: Pick<Identity, "epoch" | "name" | "store">): Objection | undefined {
    const { adoptions, host } = this.needs
    if (host !== undefined) return host.gate.objection(theirs)
    const { epoch, name } = theirs
    const claim = claimOf(theirs.store)
    if (claim !== undefined && this.isFenced(claim)) return { code: Refusal.StoreAdopted, detail: "" }
    if (claim?.host !== undefined) return undefined
    const ofMember = [...adoptions.all()].filter(({ member }) => member === name)
    const mustWait = this.promises.has(name) || ofMember.some((one) => this.isUnderWay(one)) ||
      (claim !== undefined && this.needs.adopts && this.returning.mustWait(name, epoch, claim))
    if (mustWait) return { code: Refusal.Adopting, detail: "" }
    const latest = Math.max(0, ...ofMember.map((one) => one.epoch))
    return epoch <= latest ? { code: Refusal.Outdated, detail: String(latest) } : undefined
  }

  /** A host that does not return must not keep the successor of the member out for ever. */
  isUnderWay({ host, state }: Adoption): boolean {
    const { membership, reconciler } = this.node
    return state === "running" && (host === membership.self || reconciler.awaited.mayAwait(host) === true)
  }

  private isFenced({ host, store }: Claim): boolean {
    const adoption = this.needs.adoptions.find(store)
    return adoption !== undefined && adoption.host !== host
  }

  /** The record can arrive after a link has come up, as at the end of a partition. */
  private fence(): void {
    const { links } = this.node
    if (this.needs.host !== undefined) return
    if (this.isFenced(this.own)) this.refusedBy("", Refusal.StoreAdopted, "")
    for (const link of links.links.values()) {
      const claim = claimOf(link.theirs?.store)
      if (claim !== undefined && this.isFenced(claim)) link.refuse(Refusal.StoreAdopted, this.needs.now())
    }
  }

  /** Has to be called in the cluster's turn. */
  consent(proposal: Proposal, host: string): Consent {
    const { membership, routes } = this.node
    const { isDryRun, member, name } = proposal
    const obstacle = this.needs.host === undefined ? this.obstacleTo(proposal, host) : undefined
    if (obstacle === undefined && !isDryRun && this.needs.adoptions.find(name)?.state !== "running") {
      this.promises.set(member, { host, until: this.needs.now() + promiseMillis })
    }
    const epoch = Math.max(membership.member(member)?.epoch ?? 0, routes.forwarder.reached(member).epoch)
    return { epoch, ...obstacle !== undefined && { obstacle } }
  }

  private obstacleTo({ copy, member, name, since }: Proposal, host: string): string | undefined {
    const { links, membership, routes } = this.node
    const former = this.needs.adoptions.find(name)
    if (former !== undefined && (former.state === "done" || former.copy !== copy)) {
      return `${former.host} has adopted ${former.copy === copy ? "this store" : "another copy of this store"} before`
    }
    // A recovery broker that has just ended still counts as alive.
    if (links.peers.has(member) || member === membership.self) return "this member is running"
    if (former === undefined && membership.present.includes(member)) return "this member does not count as dead yet"
    if ((routes.parts.replaced.sinceOf(member) ?? since) !== since) {
      return "the cluster knows another store of this member. Let that node leave, or remove it"
    }
    const rival = this.promises.get(member)?.host ?? host
    return rival === host ? undefined : `${rival} is about to adopt it`
  }

  // --- this node ---------------------------------------------------------------------------------------------------

  refusedBy(name: string, code: number, detail: string): void {
    const { host, log, now } = this.needs
    // A member may not know yet that the adoption is repeated on another host.
    if (host !== undefined) return
    if (code === Refusal.Adopting) {
      if (this.waitsFor.size === 0) log.info("cluster: waiting for the adoption of the former store", { node: name })
      return void this.waitsFor.set(name, now())
    }
    const outcome = code === Refusal.StoreAdopted ? { epoch: 0, store: this.own.store } : { epoch: Number(detail) }
    Deferred.doneUnsafe(this.expulsion, Effect.succeed({ reason: reasonOf(code), ...outcome }))
    this.node.cluster.post(() => this.node.links.withdraw(reasonOf(code)))
  }

  linkUp({ name }: Peer): void {
    this.waitsFor.delete(name)
    this.hasMetOthers ||= !this.node.membership.machines.workers.has(name)
    // Its recovery broker has started, so the record keeps the member out from now on.
    this.promises.delete(name)
  }

  tick(now: number): void {
    this.returning.tick(now)
    for (const [name, { until }] of this.promises) if (now > until) this.promises.delete(name)
    for (const [name, at] of this.waitsFor) if (now - at > silenceMillis) this.waitsFor.delete(name)
  }
}
