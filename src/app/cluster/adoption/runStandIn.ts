// Adopts the store of a dead member with a stand-in, if gossip decides who owns a session. The member cannot start again
// meanwhile. So a stand-in that cannot finish gives up after a minute.
import { Effect } from "effect"
import type { Membership } from "../../../cluster/membership/Membership.ts"
import { withSchema } from "../../../config/storeUrl.ts"
import { storeFailure } from "../../../store/Engine.ts"
import { openPostgres, openPostgresReader } from "../../../store/postgres/PostgresEngine.ts"
import { moveLogs } from "../../../stream/moveLogs.ts"
import type { Broker } from "../../Broker.ts"
import { logSink } from "../../makeFoundation.ts"
import { commitLastBatches } from "../../store/commitLastBatches.ts"
import { type MemberStore, memberStoreKind, readMemberStores } from "../../../store/postgres/MemberStores.ts"
import { StandIn, until } from "./StandIn.ts"

export interface Adoption {
  /** The broker of this process. */
  readonly host: Broker
  readonly members: Membership
  readonly ownSchema: string
  /** The dead member and its store. */
  readonly name: string
  readonly store: MemberStore
  /** The dead members that can be adopted. */
  readonly absent: () => ReadonlyArray<string>
}

/** How long a stand-in waits for other members and for sinks. */
const patienceMillis = 60_000

const notAdopted = (reason: string) => Effect.fail(storeFailure("other", reason))

/** Succeeds if there is nothing left to adopt. */
export const runStandIn = Effect.fnUntraced(function* (adoption: Adoption) {
  const { host, members, name, store: { schema, storeMark } } = adoption
  const { log } = host.services
  const { ca } = host.currentSettings.store
  const url = withSchema(host.currentSettings.store.url, schema)

  const stored = (yield* Effect.scoped(Effect.flatMap(openPostgresReader(url, ca), readMemberStores))).get(name)
  if (stored?.storeMark !== storeMark || schema === adoption.ownSchema) {
    return log.warning("cluster: member not adopted", {
      node: name,
      reason: "its store is in another database, or it was adopted before"
    })
  }
  const engine = yield* openPostgres({ url, ca, durability: "fsync", adopts: true, log: yield* logSink })
  log.warning("cluster: adopting the sessions of a dead member", { node: name, schema, limit: "cluster.adopt_after" })

  const replacedEpoch = Math.max(stored.epoch, adoption.store.epoch)
  const standIn = yield* StandIn.start({ host, members, name, engine, replacedEpoch })
  standIn.node.introductions.change({ schema, storeMark })

  const sessions = standIn.broker.sessions.size
  yield* Effect.raceFirst(handOver(adoption, standIn), standIn.whenCrashed)
  log.info("cluster: member adopted", { node: name, sessions })
}, Effect.scoped)

const handOver = Effect.fnUntraced(function* ({ absent, host, members, name }: Adoption, standIn: StandIn) {
  const { services } = standIn.broker
  const others = () => members.present.filter((other) => other !== name)
  const hasMetAll = () => others().every((other) => standIn.hasMet(other))
  const owesNothing = () => !others().some((other) => standIn.owes(other)) && !standIn.owesSinks
  // Members that died together have messages for each other. So their stand-ins must meet, if they can.
  yield* Effect.timeoutOption(until(() => absent().length === 0 && hasMetAll() && owesNothing()), patienceMillis)
  if (!hasMetAll()) return yield* notAdopted("the stand-in cannot reach all members")
  if (!owesNothing()) return yield* notAdopted("a member or a sink does not take the stored messages")
  yield* standIn.node.later.handOverDelayed?.(standIn.otherStandIns) ?? Effect.void
  if (services.delayed.size > 0) return yield* notAdopted("no member takes the delayed messages")

  const passStreams = Effect.suspend(() => moveLogs(services.streams, host.services.streams))
  yield* passStreams
  yield* standIn.node.leave(standIn.otherStandIns)
  // Wills may have been published meanwhile.
  yield* passStreams
  services.journal.deleteRecord(memberStoreKind, name)
  yield* commitLastBatches(services)
})
