// Brings a node to the table of owners. While some member lacks the setting, gossip decides. Then all members pause
// their claims, enter their sessions, and begin together. A member that has done so before begins at once.
// Invariant: no member claims in the table before all members have entered their sessions.
import { Effect, Schedule } from "effect"
import type { EventLog } from "../../../metrics/EventLog.ts"
import type { Sessions } from "../../../session/Sessions.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import { type OwnerTable, Stage } from "../../../store/shared/OwnerTable.ts"
import type { HybridClock } from "../../HybridClock.ts"
import type { Takeover } from "../Takeover.ts"
import type { DatabaseOwnership } from "./DatabaseOwnership.ts"
import { mostChanges } from "./OwnerBatches.ts"

export interface Changeover {
  readonly table: OwnerTable
  readonly database: DatabaseOwnership
  readonly takeover: Takeover
  readonly sessions: Sessions
  readonly clock: HybridClock
  readonly log: EventLog
  readonly self: string
  /** The other members that gossip knows. Undefined while the node still looks for them. */
  readonly others: () => ReadonlyArray<string> | undefined
  /** True for a member that may refuse this node as foreign. */
  readonly mayRefuse: (name: string) => boolean
  /** True while gossip still responds to a claim of this node. */
  readonly isGossipBusy: () => boolean
  /** Ends the gossip directory, in a turn of the cluster. */
  readonly endGossip: () => void
}

const lookMillis = 100
/** The log names the members that are awaited after this number of looks. */
const quietLooks = 50

/** True if the cluster uses the table, or is about to. */
export const hasChangedOver = (stages: ReadonlyMap<string, Stage>): boolean =>
  [...stages.values()].some((stage) => stage > Stage.Registered)

export const changeOver = Effect.fnUntraced(function* (changeover: Changeover, stages: ReadonlyMap<string, Stage>) {
  const { database, endGossip, isGossipBusy, log, self, sessions, table, takeover } = changeover
  if (stages.get(self) !== Stage.Entered) {
    yield* awaitMembers(changeover, Stage.Registered, (now) => unregistered(changeover, now))
    sessions.remote = database
    while (isGossipBusy() || takeover.moving > 0) yield* Effect.sleep(lookMillis)
    yield* awaitMembers(changeover, Stage.Paused, behind(Stage.Paused))
    yield* inClusterTurn(takeover, endGossip)
    yield* enterSessions(changeover)
    log.info("cluster: the database decides which node has a session", { sessions: sessions.size })
  }
  yield* awaitMembers(changeover, Stage.Entered, behind(Stage.Entered))
  yield* inClusterTurn(takeover, () => database.begin())
  yield* checkOwnRows(changeover, table)
})

/** A member enters its sessions only after all have paused. So one that has not paused by then is new, and has none. */
const behind = (stage: Stage) => (stages: ReadonlyMap<string, Stage>): ReadonlyArray<string> => {
  const least = [...stages.values()].includes(Stage.Entered) ? Stage.Paused : Stage.Registered
  return [...stages].filter(([, reached]) => least <= reached && reached < stage).map(([name]) => name)
}

/** Returns undefined while the node does not know all members. */
const unregistered = ({ mayRefuse, others }: Changeover, stages: ReadonlyMap<string, Stage>) =>
  hasChangedOver(stages) ? [...stages.keys()].filter(mayRefuse) : others()?.filter((name) => !stages.has(name))

const awaitMembers = Effect.fnUntraced(function* (
  { log, table }: Changeover,
  stage: Stage,
  awaited: (stages: ReadonlyMap<string, Stage>) => ReadonlyArray<string> | undefined
) {
  for (let looks = 0;; looks++) {
    const stages = yield* untilSuccess(table.reach(stage))
    const names = awaited(stages)
    if (names?.length === 0) return
    // A foreign node has logged its refusal instead.
    if (looks === quietLooks && !(stage === Stage.Registered && hasChangedOver(stages))) {
      const message = stage === Stage.Registered
        ? "cluster: gossip decides about sessions until all members have cluster.ownership"
        : "cluster: durable clients wait until all members have entered their sessions in the database"
      log.warning(message, { waiting_for: names?.join(", ") ?? "the first link" })
    }
    yield* Effect.sleep(looks < quietLooks ? lookMillis : 5 * lookMillis)
  }
})

/** If gossip has left two sessions of one client, the later one wins, and the first check merges the other into it. */
const enterSessions = Effect.fnUntraced(function* ({ clock, database: { batches }, sessions, takeover }: Changeover) {
  const current = [...sessions.all()].filter(({ kind, move }) => !move.isOutdated && kind !== "rule")
  for (let at = 0; at < current.length; at += mostChanges) {
    const slice = current.slice(at, at + mostChanges)
    yield* Effect.callback<void>((resume) => {
      let open = slice.length
      const done = () => --open === 0 && resume(Effect.void)
      takeover.post(() => {
        for (const { clientId, move: { token } } of slice) {
          clock.observe(token)
          batches.add({ _tag: "Enter", clientId, token, begins: false }, done)
        }
      })
    })
  }
})

/** A crash leaves the rows of sessions that were in no store. */
const checkOwnRows = Effect.fnUntraced(function* ({ database, sessions, takeover }: Changeover, table: OwnerTable) {
  for (let after = "";;) {
    const rows = yield* untilSuccess(table.readOwn(after, mostChanges))
    const last = rows.at(-1)
    if (last === undefined) return
    after = last.clientId
    yield* inClusterTurn(takeover, () => {
      for (const { clientId } of rows) if (sessions.get(clientId) === undefined) database.checks.add(clientId)
    })
    yield* Effect.sleep(lookMillis)
  }
})

/** The lease reports a database that does not respond. */
const untilSuccess = <A>(call: Effect.Effect<A, StoreFailure>): Effect.Effect<A> =>
  Effect.orDie(Effect.retry(call, Schedule.spaced(lookMillis)))

const inClusterTurn = (takeover: Takeover, run: () => void): Effect.Effect<void> =>
  Effect.callback<void>((resume) =>
    takeover.post(() => {
      run()
      resume(Effect.void)
    })
  )
