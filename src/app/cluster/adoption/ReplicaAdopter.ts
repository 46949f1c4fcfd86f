// Has the replica of a dead member adopted by its holder: when the operator removes the member, or when it returns without
// its data (ReturningStores.ts). It also disposes of the replicas that an adoption has made useless.
// Invariant: only a command with `discard` deletes a replica that has commits which no adoption has recovered.
import { Effect, FiberSet, Latch, type Scope } from "effect"
import { someOf } from "../../../base/std/text.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import { type RequestKind, requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { Held } from "../../../cluster/storeReplicas/frames.ts"
import { type Adoption, recoverableOf } from "../../../manage/cluster/Adoption.ts"
import type { Recoverable } from "../../../manage/cluster/Recoverable.ts"
import type { ClusteredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { refuse, type Refused } from "../../../manage/errors.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import type { NamedRecords } from "../../../store/ReplicatedRecords.ts"
import { adoptionOf, possibleHolders, replicaOf } from "./ReturningStores.ts"
import type { StoreCopy } from "./StoreCopy.ts"

type Outcome<A> = { readonly result: A } | { readonly refusal: string }
type Order = { readonly owner: string; readonly isDryRun: boolean }

/** The holder counts the sessions first, which takes a while in a large store. */
const limitMillis = 25_000
const adoptReplica = requestKind<Order, Outcome<Recoverable>>("adopt replica", { limitMillis })
const discardReplica = requestKind<string, Outcome<null>>("discard replica", { limitMillis })
const retryMillis = 1_000

export const replicaCopy = ({ storeReplicas, membership: { self } }: ClusteredNode, owner: string) => {
  const replica = storeReplicas?.replicas.find((one) => one.owner === owner && one.holder === self)
  if (storeReplicas === undefined || replica === undefined) {
    return Effect.fail(storeFailure("other", `${self} holds no replica of ${owner}`))
  }
  const { holder } = storeReplicas
  return Effect.succeed<StoreCopy>({
    copy: `replica of ${owner} on ${self}`,
    currency: replica.currency,
    read: (use) => holder.read(owner, use),
    claim: () => Effect.void,
    open: holder.take(owner)
  })
}

interface Needs {
  readonly adoptions: NamedRecords<Adoption>
  readonly log: EventLog
  /** Begins the adoption of a copy on this node. */
  readonly begin: (copy: StoreCopy, isDryRun: boolean) => Effect.Effect<Recoverable, StoreFailure>
  /** True while a recovery broker of this node may use the store with this name. */
  readonly isBusy: (name: string) => boolean
}

export class ReplicaAdopter {
  /** Open if a replica on this node may have become useless. */
  readonly mayTidy = Latch.makeUnsafe(true)
  private readonly node: ClusteredNode
  private readonly needs: Needs

  constructor(node: ClusteredNode, needs: Needs) {
    this.node = node
    this.needs = needs
  }

  readonly start: Effect.Effect<void, never, Scope.Scope> = Effect.gen({ self: this }, function* () {
    const { gate, membership, requests, storeReplicas } = this.node
    const run = yield* FiberSet.makeRuntimePromise()
    requests.serve(adoptReplica, (order) => run(outcomeOf(this.adoptHere(order))))
    requests.serve(discardReplica, (owner) => run(outcomeOf(this.discardHere(owner))))
    const [due, hasDue] = [new Set<string>(), Latch.makeUnsafe()]
    gate.returning.onDue.listen((owner) => {
      if (!membership.present.includes(owner)) due.add(owner)
      if (due.size > 0) this.node.cluster.post(() => hasDue.openUnsafe())
    })
    const adoptDue = Effect.suspend(() => {
      const owners = [...due]
      due.clear()
      return Effect.forEach(owners, (owner) => this.adoptForSuccessor(owner), { concurrency: "unbounded" })
    })
    storeReplicas?.onChange.listen(() => this.mayTidy.openUnsafe())
    for (const [latch, work] of [[hasDue, adoptDue], [this.mayTidy, this.tidy]] as const) {
      const round = Effect.all([latch.await, latch.close, Effect.yieldNow, work, Effect.sleep(retryMillis)])
      yield* Effect.forkScoped(Effect.forever(round))
    }
  })

  // --- on any member -----------------------------------------------------------------------------------------------

  /** Leaves out the members that have no replica. */
  adopt(members: ReadonlyArray<string>, isDryRun: boolean): Effect.Effect<ReadonlyArray<Recoverable>, Refused> {
    const all = (isPlan: boolean) =>
      Effect.map(
        Effect.forEach(members, (member) => this.adoptOne(member, isPlan), { concurrency: "unbounded" }),
        (found) => found.filter((one) => one !== undefined)
      )
    return isDryRun || members.length === 1 ? all(isDryRun) : Effect.andThen(all(true), all(false))
  }

  /** Ends the open adoptions of these members, and deletes their replicas on all linked members. */
  readonly discard = Effect.fnUntraced(function* (this: ReplicaAdopter, members: ReadonlyArray<string>) {
    const { adoptions } = this.needs
    for (const adoption of [...adoptions.all()]) {
      if (adoption.state !== "running" || !members.includes(adoption.member)) continue
      adoptions.put({ ...adoption, state: "failed", problem: "the operator has discarded it" })
    }
    for (const { holder, owner } of this.node.storeReplicas?.replicas ?? []) {
      if (members.includes(owner)) yield* this.ask(discardReplica, holder, owner, this.discardHere(owner))
    }
  })

  private readonly adoptOne = Effect.fnUntraced(function* (this: ReplicaAdopter, owner: string, isDryRun: boolean) {
    const { needs: { adoptions }, node, node: { gate, membership, routes } } = this
    const stop = (reason: string) => refuse(`${owner} is not removed: ${reason}. To give that up, use --discard.`)
    const running = [...adoptions.all()].find((one) => one.member === owner && gate.isUnderWay(one))
    if (running !== undefined) return recoverableOf(running)
    const replica = replicaOf(node, owner)
    const since = routes.parts.replaced.sinceOf(owner) ?? replica?.since
    const former = since === undefined ? undefined : adoptionOf(adoptions, { owner, since })
    if (former !== undefined && (former.state === "done" || former.directory || former.host !== replica?.holder)) {
      if (former.state === "done" || !membership.all.some(({ name }) => name === former.host)) return undefined
      return yield* stop(`${former.host} has begun to adopt its store, and has to finish that`)
    }
    const absent = replica?.currency === "current"
      ? []
      : possibleHolders(node, owner).filter((one) => gate.returning.isUnheard(one))
    if (former === undefined && absent.length > 0) {
      return yield* stop(`its replica may be on ${someOf(absent)}. Start or remove that member first`)
    }
    if (replica === undefined) return undefined
    const order = { owner, isDryRun }
    const adopted = this.ask(adoptReplica, replica.holder, order, this.adoptHere(order))
    return yield* Effect.catch(adopted, ({ message }) => stop(`its replica cannot be adopted (${message})`))
  })

  private adoptForSuccessor(owner: string): Effect.Effect<void> {
    const [holder, order] = [replicaOf(this.node, owner)?.holder, { owner, isDryRun: false }]
    if (holder === undefined || !this.node.gate.returning.unadopted().includes(owner)) return Effect.void
    return Effect.match(this.ask(adoptReplica, holder, order, this.adoptHere(order)), {
      onSuccess: () => this.needs.log.info("cluster: member has returned without its data", { node: owner, holder }),
      // Its next handshake repeats this, and the gate warns if that goes on for too long.
      onFailure: ({ message: reason }) =>
        this.needs.log.info("cluster: replica not adopted yet", { node: owner, reason })
    })
  }

  private readonly ask = Effect.fnUntraced(function* <Request, A>(
    this: ReplicaAdopter,
    kind: RequestKind<Request, Outcome<A>>,
    holder: string,
    request: Request,
    here: Effect.Effect<A, StoreFailure>
  ): Effect.fn.Return<A, Refused> {
    const { membership, requests } = this.node
    const result = holder === membership.self
      ? { response: yield* outcomeOf(here) }
      : yield* Effect.promise(() => requests.ask(kind, holder, request))
    if ("error" in result) return yield* refuse(`${holder}: ${result.reason}`)
    return "result" in result.response ? result.response.result : yield* refuse(result.response.refusal)
  })

  // --- on the holder -----------------------------------------------------------------------------------------------

  private readonly adoptHere = Effect.fnUntraced(function* (this: ReplicaAdopter, { isDryRun, owner }: Order) {
    return yield* this.needs.begin(yield* replicaCopy(this.node, owner), isDryRun)
  })

  /** A recovery broker needs a moment to notice that its adoption has ended. */
  private discardHere(owner: string): Effect.Effect<null, StoreFailure> {
    const removed = Effect.suspend(() => this.node.storeReplicas?.holder.remove(owner) ?? Effect.void)
    const isTaken = ({ kind }: StoreFailure) => kind === "locked" && Effect.as(Effect.sleep(retryMillis), true)
    return Effect.as(Effect.retry(removed, { while: isTaken, times: 10 }), null)
  }

  private readonly tidy = Effect.gen({ self: this }, function* () {
    const { needs: { log }, node: { storeReplicas } } = this
    for (const replica of storeReplicas?.holder.list() ?? []) {
      const [fate, node] = [this.fateOf(replica), replica.owner]
      if (fate === "wait") this.mayTidy.openUnsafe()
      if (fate === "wait" || fate === "keep" || storeReplicas === undefined) continue
      yield* Effect.catch(
        storeReplicas.holder[fate](node),
        ({ message: reason }) =>
          Effect.sync(() => log.warning("cluster: an adopted replica stays", { node, reason }, clusterTrouble))
      )
    }
  })

  private fateOf(replica: Held): "keep" | "remove" | "setAside" | "wait" {
    const { needs: { adoptions, isBusy }, node: { gate, introductions, links } } = this
    const adoption = adoptionOf(adoptions, replica)
    if (adoption === undefined) return "keep"
    if (gate.isUnderWay(adoption) || isBusy(adoption.name)) return "wait"
    const isAdopted = replica.isSealed || replica.position.commit <= adoption.commit
    if (adoption.state === "done") return isAdopted ? "remove" : "setAside"
    // The successor needs the place of the replica for its own.
    return links.peers.has(replica.owner) && introductions.isOwnProcess(replica.owner) ? "setAside" : "keep"
  }
}

const outcomeOf = <A>(work: Effect.Effect<A, StoreFailure>): Effect.Effect<Outcome<A>> =>
  Effect.match(work, { onSuccess: (result) => ({ result }), onFailure: ({ message }) => ({ refusal: message }) })
