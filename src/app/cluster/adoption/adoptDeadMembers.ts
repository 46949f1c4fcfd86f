// Decides when this node adopts the store of a dead member that is in no table of members (adoptLostMembers.ts).
// runStandIn.ts does the adoption. All members with a store in PostgreSQL try it, one after the other, and the lease of
// the store lets only one succeed.
// Invariant: a process whose store was adopted gets no link any more, because the sessions in its memory are outdated.
import { Effect, Schedule, type Scope } from "effect"
import { randomUUID } from "node:crypto"
import type { NodeDetails } from "../../../cluster/Introductions.ts"
import { Refusal } from "../../../cluster/links/handshake.ts"
import { schemaOf } from "../../../config/storeUrl.ts"
import { awaitBatch } from "../../../store/awaitBatch.ts"
import type { Engine } from "../../../store/Engine.ts"
import type { Broker } from "../../Broker.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import { type MemberStore, MemberStores, readMemberStores } from "../../../store/postgres/MemberStores.ts"
import { leaseOf } from "../../../store/shared/HeldLease.ts"
import { runStandIn } from "./runStandIn.ts"

const checkMillis = 200
/** Each member waits this much longer than the one before it. It is also the pause after an attempt. */
const turnMillis = 15_000

export const adoptDeadMembers = Effect.fnUntraced(function* (
  broker: Broker,
  clusteredNode: ClusteredNode,
  engine: Engine
): Effect.fn.Return<void, never, Scope.Scope> {
  const { log, scheduler, settings } = broker.services
  const { introductions, membership } = clusteredNode
  const lease = leaseOf(engine)
  const ownSchema = lease?.tenure.schema ?? schemaOf(settings.store.url)
  const stores = yield* exchangeStores(broker, clusteredNode, engine, ownSchema).pipe(
    Effect.retry(Schedule.spaced(settings.store.retryIntervalMillis)),
    Effect.orDie
  )
  const { adoptAfterMillis } = settings.cluster
  if (adoptAfterMillis === Infinity) return

  const absentSince = new Map<string, number>()
  const attempts = new Set<string>()
  const lastFault = new Map<string, string>()
  const absent = () => [...stores.all.keys()].filter((name) => !membership.present.includes(name))
  const usesGossip = (name: string) => lease === undefined || (!lease.isRequired && lease.watch.row(name) === undefined)
  const adopt = (name: string, store: MemberStore) =>
    runStandIn({ host: broker, members: membership, ownSchema, name, store, absent }).pipe(
      Effect.match({
        onSuccess: () => stores.delete(name),
        onFailure: ({ message }) => {
          if (lastFault.get(name) !== message) {
            log.warning("cluster: member not adopted", { node: name, reason: message })
          }
          lastFault.set(name, message)
        }
      }),
      Effect.catchDefect((defect) => Effect.sync(() => log.error("defect", { node: name, defect: String(defect) }))),
      Effect.andThen(Effect.sleep(turnMillis)),
      Effect.ensuring(Effect.sync(() => attempts.delete(name)))
    )

  while (!broker.isClosing) {
    const now = scheduler.refresh()
    const missing = clusteredNode.state === "member" ? absent().filter(usesGossip) : []
    for (const name of absentSince.keys()) {
      if (missing.includes(name)) continue
      absentSince.delete(name)
      lastFault.delete(name)
    }
    const turn = membership.present
      .filter((name) => stores.all.has(name) && introductions.details.get(name)?.replacedEpoch === 0)
      .indexOf(membership.self)
    for (const name of missing) {
      const since = absentSince.get(name) ?? now
      absentSince.set(name, since)
      const store = stores.all.get(name)
      if (store === undefined || attempts.has(name) || turn < 0) continue
      if (now - since < adoptAfterMillis + turn * turnMillis) continue
      attempts.add(name)
      yield* Effect.forkScoped(adopt(name, store))
    }
    yield* Effect.sleep(checkMillis)
  }
})

/** Tells the other members where the store of this node is, and records where their stores are. */
const exchangeStores = Effect.fnUntraced(function* (
  { services: { journal } }: Broker,
  { introductions, links, membership }: ClusteredNode,
  engine: Engine,
  ownSchema: string
) {
  const stores = new MemberStores(yield* readMemberStores(engine), journal)
  const { self } = links
  const own = { schema: ownSchema, storeMark: stores.all.get(self.name)?.storeMark ?? randomUUID() }
  // A node that was renamed must not try to adopt its own store.
  for (const [name, { schema }] of stores.all) if (schema === own.schema) stores.delete(name)
  yield* awaitBatch(journal, stores.set(self.name, { ...own, epoch: self.epoch }))
  introductions.change(own)

  const replaced = new Map<string, number>()
  introductions.onDetails = (name, { replacedEpoch, schema, storeMark }: NodeDetails) => {
    const epoch = links.peers.get(name)?.epoch
    if (replacedEpoch !== 0) replaced.set(name, replacedEpoch)
    if (schema !== "" && epoch !== undefined) stores.set(name, { schema, storeMark, epoch })
  }
  for (const [name, details] of introductions.details) introductions.onDetails(name, details)
  const { admits } = links
  links.admits = (name, epoch) => replaced.get(name) === epoch ? Refusal.Adopted : admits(name, epoch)

  const memberChanged = (name: string, status: string) => {
    if (status === "left" || status === "forgotten") stores.delete(name)
  }
  membership.listen({ memberChanged })
  for (const { name, status } of membership.table.members.values()) memberChanged(name, status)
  return stores
})
