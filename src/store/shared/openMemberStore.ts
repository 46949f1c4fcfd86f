// Opens the store of a member in the shared database: the own store at the start, or that of a lost member. Nobody
// takes a lease that its holder still renews.
import { Effect, type Scope } from "effect"
import { type Engine, type StoreFailure, storeFailure } from "../Engine.ts"
import { type DatabaseAccess, HeldLease } from "./HeldLease.ts"
import { LeaseWatch } from "./LeaseWatch.ts"
import type { OwnerTable } from "./OwnerTable.ts"
import type { LeaseRequest, MemberRow } from "./SharedDatabase.ts"

export type MemberEngine = Engine & {
  readonly lease: HeldLease
  readonly owners: OwnerTable
  readonly whenLost: HeldLease["whenLost"]
}

const callMillis = 200

/** Returns undefined if the lease was renewed or taken since `seen` was read. `host` is "" for the own store. */
export const openMemberStore = Effect.fnUntraced(function* (
  access: DatabaseAccess,
  { host, name, removedEpoch = 0, seen }: Pick<LeaseRequest, "host" | "name"> & {
    readonly seen: MemberRow | undefined
    readonly removedEpoch?: number
  }
): Effect.fn.Return<MemberEngine | undefined, StoreFailure, Scope.Scope> {
  // The clock of the former holder may have been ahead. With a lower epoch, new messages would count as old.
  const request = { name, host, seen, epoch: Math.max(Date.now(), (seen?.epoch ?? removedEpoch) + 1) }
  const tenure = yield* access.database.take(request)
  if (tenure === undefined) return undefined
  const lease = new HeldLease(access, tenure, request)
  yield* lease.renew
  yield* Effect.forkScoped(lease.keep)
  const engine = yield* tenure.openStore
  const whenLost = Effect.raceFirst(lease.whenLost, engine.whenLost ?? Effect.never)
  return Object.assign(engine, { lease, owners: tenure.owners, whenLost })
})

/** Waits while a recovery broker has the store, or while a former process of this node may still run. */
export const openOwnStore = Effect.fnUntraced(function* (
  access: DatabaseAccess,
  name: string
): Effect.fn.Return<MemberEngine, StoreFailure, Scope.Scope> {
  const { database, log, now } = access
  const watch = new LeaseWatch()
  let awaited: MemberRow | undefined
  while (true) {
    const roster = yield* database.call(name)
    watch.see(roster, now())
    const seen = watch.row(name)
    if (seen === undefined || watch.isVacant(name)) {
      const engine = yield* openMemberStore(access, { name, host: "", seen, removedEpoch: roster.removedEpoch })
      if (engine !== undefined) return engine
    } else if (seen.token !== awaited?.token) {
      awaited = seen
      log("info", "store: waiting for the lease", { held_by: seen.host === "" ? "a former process" : seen.host })
    } else if (seen.host === "" && seen.beats !== awaited.beats) {
      return yield* Effect.fail(storeFailure(
        "locked",
        `store of ${name}: another running emqttd has the same name; give each node its own node.name, ` +
          "and each cluster in this database its own cluster.name"
      ))
    }
    yield* Effect.sleep(callMillis)
  }
})
