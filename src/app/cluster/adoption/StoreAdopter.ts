// Adopts SQLite stores under gossip. No timer starts this, because only an operator knows that a member is gone. All
// linked members have to agree first. The record of the adoption then fences the store, and names this node as its host.
// Invariant: this node runs a recovery broker for each running adoption that names it, also after a restart.
import { Effect, Latch, Schedule, type Scope, Semaphore } from "effect"
import { resolve } from "node:path"
import { until } from "../../../base/otp/until.ts"
import { clusterTrouble, memberDataLost } from "../../../cluster/alerts.ts"
import { inClusterTurn } from "../../../cluster/sessions/inClusterTurn.ts"
import {
  type Adopter,
  type Adoption,
  adoptionKind,
  type Proposal,
  recoverableOf
} from "../../../manage/cluster/Adoption.ts"
import type { Recoverable } from "../../../manage/cluster/Recoverable.ts"
import type { ClusteredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { refuse, type Refused } from "../../../manage/errors.ts"
import { goodNews } from "../../../metrics/generalAlerts.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import type { NamedRecords } from "../../../store/ReplicatedRecords.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { Broker } from "../../Broker.ts"
import { keepingFormat } from "../../upgrade/formerRows.ts"
import { directoryCopy, workerDirectories } from "./directoryCopies.ts"
import { passOutbox } from "./passOutbox.ts"
import { ReplicaAdopter, replicaCopy } from "./ReplicaAdopter.ts"
import { areSiblings, replicaOf } from "./ReturningStores.ts"
import { checkMillis, runRecoveryBroker } from "./runRecoveryBroker.ts"
import { type Contents, readContents, type StoreCopy } from "./StoreCopy.ts"
import { proposeAdoption } from "./StoreGate.ts"

/** After this many attempts an adoption has failed, and only a command repeats it. */
const maxAttempts = 3
const retryMillis = 5_000
/** The adoptions of the workers of one node begin within this time. */
const siblingsMillis = 10_000

const behindText = "The adopted copy of its store was older than its last commit, so later messages are lost."

interface Candidate {
  readonly copy: StoreCopy
  readonly contents: Contents
}

export class StoreAdopter implements Adopter {
  private readonly host: Broker
  private readonly node: ClusteredNode
  private readonly adoptions: NamedRecords<Adoption>
  private readonly hasWork = Latch.makeUnsafe(true)
  /** The adoptions that have a fiber, by their names. */
  private readonly jobs = new Set<string>()
  private readonly replicas: ReplicaAdopter
  /** Several members can ask for the same adoption at once. */
  private readonly beginning = Semaphore.makeUnsafe(1)

  static start(host: Broker, node: ClusteredNode): Effect.Effect<unknown, never, Scope.Scope> {
    const adopter = new StoreAdopter(host, node)
    node.adopter?.set(adopter)
    return Effect.andThen(adopter.replicas.start, Effect.forkScoped(adopter.run))
  }

  private constructor(host: Broker, node: ClusteredNode) {
    this.host = host
    this.node = node
    this.adoptions = host.builtIn.records.of(adoptionKind)
    this.replicas = new ReplicaAdopter(node, {
      adoptions: this.adoptions,
      log: host.log,
      begin: (copy, isDryRun) => this.beginning.withPermit(this.beginReplica(copy, isDryRun)),
      isBusy: (name) => this.jobs.has(name)
    })
    this.adoptions.keysChange.listen(() =>
      node.cluster.post(() => {
        for (const latch of [this.hasWork, this.replicas.mayTidy]) latch.openUnsafe()
      })
    )
  }

  // --- begin -------------------------------------------------------------------------------------------------------

  adoptDirectory(given: string, isDryRun: boolean): Effect.Effect<ReadonlyArray<Recoverable>, Refused> {
    return Effect.gen({ self: this }, function* () {
      const directories = yield* workerDirectories(resolve(given))
      if (directories.length === 0) return yield* refuse(`${given}: there is no store.sqlite with data`)
      const all = yield* Effect.forEach(directories, (one) => Effect.flatMap(directoryCopy(one), candidateOf))
      const foreign = all.find(({ contents }) => !this.isOfCluster(contents))
      if (foreign !== undefined) return yield* refuse(`${foreign.contents.member}: its store is of another cluster`)
      for (const { contents: { commit, member, since, store } } of all) {
        const replica = replicaOf(this.node, member)
        if (replica?.since !== since || replica.position.commit <= commit || this.adoptions.hasKey(store)) continue
        return yield* refuse(`${member}: its replica on ${replica.holder} is newer; run emqttd ctl cluster remove`)
      }
      // An interrupted adoption may have finished some workers.
      const open = all.filter(({ contents }) => this.adoptions.find(contents.store)?.state !== "done")
      return yield* this.begin(open.length > 0 ? open : all, isDryRun)
    }).pipe(Effect.catchTag("StoreFailure", ({ message }) => refuse(message)))
  }

  adoptReplicas(members: ReadonlyArray<string>, isDryRun: boolean) {
    return this.replicas.adopt(members, isDryRun)
  }

  discardReplicas(members: ReadonlyArray<string>) {
    return this.replicas.discard(members)
  }

  private readonly beginReplica = Effect.fnUntraced(function* (this: StoreAdopter, copy: StoreCopy, isDryRun: boolean) {
    const running = [...this.adoptions.all()].find((one) => one.copy === copy.copy && this.isDue(one.name))
    if (running !== undefined) return recoverableOf(running)
    const [recoverable] = yield* this.begin([yield* candidateOf(copy)], isDryRun)
    return recoverable as Recoverable
  })

  /** Clusters without a secret can have the same mark, so the members have to know each other too. */
  private isOfCluster({ marks, member, otherMembers }: Contents): boolean {
    const { guard, membership } = this.node
    const isKnown = (name: string) => membership.member(name) !== undefined
    return guard?.hasMarkOf(marks) === true && [member, ...otherMembers].some(isKnown)
  }

  /** Begins with all copies or with none. */
  private readonly begin = Effect.fnUntraced(
    function* (this: StoreAdopter, candidates: ReadonlyArray<Candidate>, isDryRun: boolean) {
      const planned = yield* Effect.forEach(candidates, (one) => this.propose(one, true))
      if (isDryRun) return planned.map(recoverableOf)
      const agreed = yield* Effect.forEach(candidates, (one) => this.propose(one, false))
      for (const { contents, copy } of candidates) yield* copy.claim(contents.store)
      const { journal, log } = this.host.services
      for (const adoption of agreed) {
        this.makeRoom(adoption.name)
        this.adoptions.put(adoption)
        if (adoption.currency === "behind") log.alerts.report(memberDataLost, adoption.member, behindText)
      }
      this.hasWork.openUnsafe()
      yield* awaitBatch(journal, journal.barrier())
      return agreed.map(recoverableOf)
    }
  )

  private readonly propose = Effect.fnUntraced(
    function* (this: StoreAdopter, { contents, copy: { copy, currency, directory } }: Candidate, isDryRun: boolean) {
      const { commit, counts, member, since, store } = contents
      const [host, { clock }] = [this.node.membership.self, this.host]
      const known = yield* this.consentTo({ name: store, member, since, copy, isDryRun })
      const former = this.adoptions.find(store)
      // A member may have started again, and died before its first commit.
      const isBehind = former === undefined && currency !== "current" && known > contents.epoch
      return {
        name: store,
        member,
        host,
        ...counts,
        currency: isBehind ? "behind" : former?.currency ?? currency ?? "unproven",
        since,
        commit,
        copy,
        ...directory !== undefined && { directory },
        state: "running",
        problem: "",
        epoch: Math.max(known, contents.epoch, former?.epoch ?? 0),
        began: clock.toSystemTime(clock.now())
      } satisfies Adoption
    }
  )

  /** Returns the latest epoch of the dead member that any member knows. */
  private readonly consentTo = Effect.fnUntraced(function* (this: StoreAdopter, proposal: Proposal) {
    const { gate, links, membership, requests, state, takeover, version } = this.node
    const refused = (reason: string) => Effect.fail(storeFailure("other", `${proposal.member}: ${reason}`))
    if (state !== "member") return yield* refused("this node has left the cluster, so it cannot adopt a store")
    // The version rises only with a majority, which the survivor of two nodes lacks.
    if (version.heldBackBy.length > 0) return yield* refused(`all members need this release. ${version.advice}`)
    const own = yield* inClusterTurn(takeover, () => gate.consent(proposal, membership.self))
    if (own.obstacle !== undefined) return yield* refused(own.obstacle)
    const ask = async (peer: string) => ({ peer, result: await requests.ask(proposeAdoption, peer, proposal) })
    let { epoch } = own
    for (const { peer, result } of yield* Effect.promise(() => Promise.all(Array.from(links.peers.keys(), ask)))) {
      if ("error" in result) return yield* refused(`${peer} has not agreed to the adoption (${result.reason})`)
      if (result.response.obstacle !== undefined) return yield* refused(`${result.response.obstacle}, says ${peer}`)
      epoch = Math.max(epoch, result.response.epoch)
    }
    return epoch
  })

  /** At the limit, the store that was adopted first loses its fence. */
  private makeRoom(name: string): void {
    if (this.adoptions.hasRoomFor(name)) return
    const oldest = [...this.adoptions.all()].reduce((one, other) => one.began <= other.began ? one : other)
    this.adoptions.remove(oldest.name)
    this.host.log.warning("cluster: an adopted store is forgotten", { node: oldest.member }, clusterTrouble)
  }

  // --- run ---------------------------------------------------------------------------------------------------------

  private readonly run: Effect.Effect<never, never, Scope.Scope> = Effect.forever(
    Effect.gen({ self: this }, function* () {
      yield* Effect.andThen(this.hasWork.await, this.hasWork.close)
      for (const { name } of this.adoptions.all()) {
        if (!this.isDue(name) || this.jobs.has(name)) continue
        this.jobs.add(name)
        yield* Effect.forkScoped(Effect.ensuring(this.pursue(name), Effect.sync(() => this.jobs.delete(name))))
      }
    })
  )

  private isDue(name: string): boolean {
    const adoption = this.adoptions.find(name)
    return adoption?.state === "running" && adoption.host === this.node.membership.self && !this.host.isClosing
  }

  private change(name: string, changed: Partial<Adoption>): void {
    const adoption = this.adoptions.find(name)
    if (adoption !== undefined) this.adoptions.put({ ...adoption, ...changed })
  }

  private readonly pursue = Effect.fnUntraced(function* (this: StoreAdopter, name: string) {
    for (let attempt = 1; this.isDue(name); attempt++) {
      const adoption = this.adoptions.find(name) as Adoption
      const reason = yield* this.attempt(adoption).pipe(
        Effect.as(undefined),
        Effect.catch(({ message }) => Effect.succeed(message)),
        Effect.catchDefect((defect) => Effect.succeed(`defect: ${String(defect)}`))
      )
      if (reason === undefined || !this.isDue(name)) continue
      this.host.log.warning("cluster: member not adopted", { node: adoption.member, reason }, clusterTrouble)
      this.change(name, { problem: reason, ...attempt >= maxAttempts && { state: "failed" } })
      if (attempt < maxAttempts) yield* Effect.sleep(retryMillis)
    }
  })

  private readonly attempt = Effect.fnUntraced(function* (this: StoreAdopter, adoption: Adoption) {
    const { host: { services: { journal, log } } } = this
    const { member, name } = adoption
    yield* awaitBatch(journal, journal.barrier())
    const copy = yield* this.copyOf(adoption)
    // The member may have returned with another store while this node was away.
    const { epoch } = yield* this.propose(yield* candidateOf(copy), false)
    log.warning("cluster: adopting the sessions of a dead member", { node: member }, goodNews)
    const sessions = yield* Effect.raceFirst(
      this.recover({ ...adoption, epoch }, copy),
      Effect.as(until(() => !this.isDue(name), checkMillis), undefined)
    )
    if (sessions === undefined) return
    this.change(name, { state: "done", problem: "" })
    log.info("cluster: member adopted", { node: member, sessions })
    // The replica is deleted when this job has ended. A crash must not undo the record then.
    yield* Effect.retry(Effect.suspend(() => awaitBatch(journal, journal.barrier())), Schedule.spaced(retryMillis))
  })

  private copyOf({ directory, member }: Adoption): Effect.Effect<StoreCopy, StoreFailure> {
    return directory === undefined ? replicaCopy(this.node, member) : directoryCopy(directory)
  }

  private readonly recover = Effect.fnUntraced(
    function* (this: StoreAdopter, { epoch, member, name }: Adoption, copy: StoreCopy) {
      const { host, host: { services }, node, node: { gate, membership, reconciler } } = this
      // Members that have died together have messages for each other, so their recovery brokers have to meet.
      const partners = () => [...this.adoptions.all()].flatMap((one) => gate.isUnderWay(one) ? one.member : [])
      const members = () => [...membership.present, ...partners()]
      const awaitsSibling = () => gate.returning.unadopted().some((other) => areSiblings(member, other))
      const staysAway = (other: string) => !members().includes(other) && !reconciler.awaited.awaits(other)
      return yield* runRecoveryBroker(host, node, member, {
        engine: yield* keepingFormat(services.settings, copy.open),
        details: { replacedEpoch: epoch },
        ready: Effect.timeoutOption(until(() => !awaitsSibling(), checkMillis), siblingsMillis),
        members,
        givesUp: false,
        onStarted: ({ links }) => this.change(name, { epoch: links.self.epoch, problem: "" }),
        onStuck: (problem) => {
          if (problem !== this.adoptions.find(name)?.problem) this.change(name, { problem })
          services.log.alerts.report(clusterTrouble, member, `Its adoption cannot finish: ${problem}`)
        },
        unblock: Effect.fnUntraced(function* (recovery) {
          let messages = 0
          for (const other of recovery.routes.forwarder.awaitedPeers.filter(staysAway)) {
            messages += yield* passOutbox(other, recovery, node, services)
          }
          if (messages > 0) services.log.info("cluster: outboxes of a dead member taken", { node: member, messages })
          return messages > 0
        })
      })
    },
    Effect.scoped
  )
}

const candidateOf = (copy: StoreCopy): Effect.Effect<Candidate, StoreFailure> =>
  Effect.map(copy.read(readContents), (contents) => ({ copy, contents }))
