// Adopts the stores of dead members. A recovery broker opens such a store and leaves the cluster with it.
// leasedStores.ts and gossipedStores.ts say when a store is due, and how to get it.
// Invariant: a store is removed only after its recovery broker has left the cluster and holds nothing.
import { Effect, type Scope } from "effect"
import { until } from "../../../base/otp/until.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import type { ClusteredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { addVacancy, vacancyKind } from "../../../manage/cluster/Vacancy.ts"
import { goodNews } from "../../../metrics/generalAlerts.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import { readOtherMembers } from "../../../store/workers/storedMember.ts"
import type { Broker } from "../../Broker.ts"
import { keepingFormat } from "../../upgrade/formerRows.ts"
import { type AdoptedStore, checkMillis, runRecoveryBroker } from "./runRecoveryBroker.ts"

export interface DeadStores {
  /** The members that this node should adopt now. `open` returns undefined if there is nothing to adopt after all. */
  due(): ReadonlyArray<{
    readonly name: string
    readonly open: Effect.Effect<AdoptedStore | undefined, StoreFailure, Scope.Scope>
  }>
  /** The back-off after an attempt has failed. Another member can try meanwhile. */
  readonly retryMillis: number
}

export const adoptMembers = Effect.fnUntraced(function* (
  host: Broker,
  node: ClusteredNode,
  watch: (host: Broker, node: ClusteredNode) => Effect.Effect<DeadStores, never, Scope.Scope>
) {
  const { log, settings } = host.services
  const stores = yield* watch(host, node)
  const isMember = () => node.state === "member" && !(node.guard?.isOutsider === true && node.guard.refusals.length > 0)
  const attempts = new Set<string>()
  const lastError = new Map<string, string>()
  const failed = (name: string, reason: string) => {
    if (lastError.get(name) !== reason) {
      log.warning("cluster: member not adopted", { node: name, reason }, clusterTrouble)
    }
    lastError.set(name, reason)
    return Effect.sleep(stores.retryMillis)
  }
  const adopt = Effect.fnUntraced(function* (name: string, store: AdoptedStore) {
    log.warning("cluster: adopting the sessions of a dead member", { node: name, schema: store.schema }, goodNews)
    yield* noteVacancy(host, node, name, store)
    const mustGiveBack = () => store.isCalledFor() || host.isClosing || !isMember()
    const sessions = yield* Effect.raceAllFirst([
      runRecoveryBroker(host, node, name, store),
      Effect.as(until(mustGiveBack, checkMillis), undefined),
      store.engine.whenLost ?? Effect.never
    ])
    if (sessions === undefined) return log.info("cluster: the recovery broker gives the store back", { node: name })
    // A backup with pg_dump locks the tables of the store until it ends.
    yield* Effect.retry(store.remove, { while: ({ kind }) => kind === "locked" && !mustGiveBack() })
    log.info("cluster: member adopted", { node: name, sessions })
  })

  while (!host.isClosing && settings.cluster.adoptAfterMillis !== Infinity) {
    const due = stores.due()
    for (const name of lastError.keys()) {
      if (!attempts.has(name) && !due.some((one) => one.name === name)) lastError.delete(name)
    }
    for (const { name, open } of due) {
      if (!isMember() || attempts.has(name)) continue
      attempts.add(name)
      yield* Effect.flatMap(
        keepingFormat(settings, open),
        (store) => store === undefined ? Effect.void : adopt(name, store)
      ).pipe(
        Effect.scoped,
        Effect.catch(({ message }) => failed(name, message)),
        Effect.catchDefect((defect) => failed(name, `defect: ${String(defect)}`)),
        Effect.ensuring(Effect.sync(() => attempts.delete(name))),
        Effect.forkScoped
      )
    }
    yield* Effect.sleep(checkMillis)
  }
})

/** A member that has left or was removed is not missed. */
const noteVacancy = Effect.fnUntraced(
  function* (host: Broker, { membership }: ClusteredNode, name: string, { details, engine }: AdoptedStore) {
    const { clock } = host.services.scheduler
    const known = yield* readOtherMembers(engine)
    const member = membership.table.get(name)
    if (member?.status === "left") return
    // The store writes its members lazily. A node that ran before this one began is no replacement either.
    const earlier = [...membership.table.members.values()].filter(({ epoch }) => epoch <= details.replacedEpoch)
    const vacancy = {
      name,
      epoch: details.replacedEpoch,
      machine: membership.machines.machineOf(name),
      since: clock.toSystemTime(member?.since ?? clock.now()),
      was_stopped: membership.hasStopped(name),
      known: [...known, ...earlier.map((one) => one.name)]
    }
    addVacancy(host.builtIn.records.of(vacancyKind), vacancy, (one) => membership.status(one) !== undefined)
  }
)
