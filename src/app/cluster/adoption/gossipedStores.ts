// The stores to adopt if they are in no table of members, so that the nodes tell each other where they are. All members
// with a store in PostgreSQL try it, one after the other, and the lease of the store lets only one succeed.
// Invariant: a process whose store was adopted gets no link any more, because the sessions in its memory are outdated.
import { Effect, Schedule } from "effect"
import { randomUUID } from "node:crypto"
import { until } from "../../../base/otp/until.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import type { NodeDetails } from "../../../cluster/Introductions.ts"
import { schemaOf, withSchema } from "../../../config/storeUrl.ts"
import type { ClusteredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { logSink } from "../../../metrics/logSink.ts"
import type { Engine } from "../../../store/Engine.ts"
import {
  type MemberStore,
  memberStoreKind,
  MemberStores,
  readMemberStores
} from "../../../store/postgres/MemberStores.ts"
import { openPostgres, openPostgresReader } from "../../../store/postgres/PostgresEngine.ts"
import { leaseOf } from "../../../store/shared/HeldLease.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { Broker } from "../../Broker.ts"
import type { DeadStores } from "./adoptMembers.ts"
import { type AdoptedStore, checkMillis } from "./runRecoveryBroker.ts"

/** Each member waits this much longer than the one before it. It is also the pause after an attempt. */
const turnMillis = 15_000
/** Members that died together have messages for each other. So a recovery broker waits this long for the other ones. */
const meetMillis = 60_000

export const gossipedStores = (own: Engine) =>
  Effect.fnUntraced(function* (host: Broker, node: ClusteredNode) {
    const { log, scheduler, settings } = host.services
    const { introductions, membership } = node
    const lease = leaseOf(own)
    const ownSchema = lease?.tenure.schema ?? schemaOf(settings.store.url)
    const stores = yield* exchangeStores(host, node, own, ownSchema).pipe(
      Effect.retry(Schedule.spaced(settings.store.retryIntervalMillis)),
      Effect.orDie
    )
    node.reconciler.awaited.isAdoptable.set((name) => stores.all.has(name))
    const absent = () => [...stores.all].filter(([name]) => !membership.present.includes(name))

    const open = Effect.fnUntraced(function* (name: string, { epoch, schema, storeMark }: MemberStore) {
      const { ca } = host.currentSettings.store
      const url = withSchema(host.currentSettings.store.url, schema)
      const stored = (yield* Effect.scoped(Effect.flatMap(openPostgresReader(url, ca), readMemberStores))).get(name)
      if (stored?.storeMark !== storeMark || schema === ownSchema) {
        const reason = "its store is in another database, or it was adopted before"
        log.warning("cluster: member not adopted", { node: name, reason }, clusterTrouble)
        return void stores.delete(name)
      }
      const engine = yield* openPostgres({ url, ca, durability: "fsync", adopts: true, log: yield* logSink })
      return {
        engine,
        schema,
        details: { schema, storeMark, replacedEpoch: Math.max(stored.epoch, epoch) },
        ready: Effect.timeoutOption(until(() => absent().length === 0, checkMillis), meetMillis),
        members: () => membership.present,
        givesUp: true,
        isCalledFor: () => false,
        onEmpty: (journal) => journal.deleteRecord(memberStoreKind, name),
        remove: Effect.sync(() => stores.delete(name))
      } satisfies AdoptedStore
    })

    const usesGossip = (name: string) =>
      lease === undefined || (!lease.isRequired && lease.watch.row(name) === undefined)
    /** A worker's parent starts it again. So its store is due only when its whole machine is gone. */
    const hasRunningWorker = (name: string) =>
      membership.present.some((one) =>
        membership.machines.areSame(one, name) && !introductions.details.get(one)?.replacedEpoch
      )
    let absentSince = new Map<string, number>()
    const due = () => {
      const now = scheduler.refresh()
      const missing = node.state === "member"
        ? absent().filter(([name]) => usesGossip(name) && !hasRunningWorker(name))
        : []
      absentSince = new Map(missing.map(([name]) => [name, absentSince.get(name) ?? now]))
      const turn = membership.present
        .filter((name) => stores.all.has(name) && introductions.details.get(name)?.replacedEpoch === 0)
        .indexOf(membership.self)
      const latest = now - settings.cluster.adoptAfterMillis - turn * turnMillis
      return missing.filter(([name]) => turn >= 0 && (absentSince.get(name) ?? now) <= latest)
        .map(([name, store]) => ({ name, open: open(name, store) }))
    }
    return { due, retryMillis: turnMillis } satisfies DeadStores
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

  const onDetails = (name: string, { replacedEpoch, schema, storeMark }: NodeDetails) => {
    const epoch = links.peers.get(name)?.epoch
    if (replacedEpoch !== 0) links.adopted.set(name, replacedEpoch)
    if (schema !== "" && epoch !== undefined) stores.set(name, { schema, storeMark, epoch })
  }
  for (const [name, details] of introductions.details) onDetails(name, details)
  introductions.listen({ onDetails })

  const memberChanged = (name: string, status: string) => {
    if (status === "left" || status === "forgotten") stores.delete(name)
  }
  membership.listen({ memberChanged })
  for (const { name, status } of membership.table.members.values()) memberChanged(name, status)
  return stores
})
