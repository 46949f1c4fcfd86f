// Finds out whether the commits of a store wait for a standby. It reads only what PostgreSQL shows to every role. Used by
// PostgresEngine.ts.
import { Effect } from "effect"
import type { Standby, StoreFailure } from "../Engine.ts"
import type { Row } from "./sql.ts"

/** With this setting, a commit ends only when a standby has it. PgConnector.ts refuses one whose wait was cancelled. */
const ofSetting = "SELECT current_setting('synchronous_standby_names') <> '' AS waits"
/** A sender of logical replication is connected to a database. The slot of a standby stays while that is down. */
const withStandbys = `${ofSetting}, ` +
  "EXISTS (SELECT 1 FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datid IS NULL) OR " +
  "EXISTS (SELECT 1 FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT temporary) AS has_standby, " +
  "left(pg_walfile_name(pg_current_wal_lsn()), 8) AS timeline"

const pause = Effect.sleep("5 seconds")

export interface StandbyOptions {
  readonly query: (sql: string) => Effect.Effect<ReadonlyArray<Row>, StoreFailure>
  readonly durability: "fsync" | "process"
  /** The number of hosts in `store.url`. */
  readonly hosts: number
}

export class StandbyWatch {
  standby: Standby = "none"
  /** Changes with each promotion of a standby. "" if it is not known. */
  timeline = ""
  private readonly options: StandbyOptions
  private seesStandbys = true

  constructor(options: StandbyOptions) {
    this.options = options
  }

  /** The result stays as it is while the server does not respond. Commits report that failure. */
  readonly look: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { durability, hosts, query } = this.options
    const [row] = yield* this.seesStandbys
      ? Effect.catchIf(
        query(withStandbys),
        ({ kind }) => kind !== "unreachable",
        // An administrator has revoked the views, or a compatible server lacks them.
        () => Effect.tap(query(ofSetting), () => Effect.sync(() => this.seesStandbys = false))
      )
      : query(ofSetting)
    this.timeline = String(row?.["timeline"] ?? "")
    const waits = row?.["waits"] === true
    const hasStandby = waits || row?.["has_standby"] === true || hosts > 1
    this.standby = waits && durability === "fsync" ? "synchronous" : hasStandby ? "asynchronous" : "none"
  }).pipe(Effect.ignore)

  /** Runs `afterLook` each time. */
  keep(afterLook: Effect.Effect<void>): Effect.Effect<never> {
    return Effect.forever(Effect.all([pause, this.look, afterLook]))
  }
}
