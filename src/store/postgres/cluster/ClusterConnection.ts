// A connection to the shared tables of a cluster. The store has other connections, so its long commits delay nothing
// here. Each statement is a transaction of its own. So a frozen node holds no lock, and a pooler changes nothing.
import type * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, type Scope } from "effect"
import type { StoreFailure } from "../../Engine.ts"
import { isSerializationFailure } from "../failures.ts"
import { queryOn } from "../PgAccess.ts"
import { type PgAddress, PgConnector } from "../PgConnector.ts"
import type { Row } from "../sql.ts"

/** Behind a pooler, a single statement has the default isolation level of the server. */
const retries = { while: isSerializationFailure, times: 100 }

export class ClusterConnection {
  /** The schema of the shared tables. */
  readonly schema: string
  readonly connector: PgConnector
  /** Counts how often the connection was made. */
  connects = 0

  private constructor(address: PgAddress) {
    this.schema = address.schema
    this.connector = new PgConnector(address, () => Effect.sync(() => void this.connects++))
  }

  static open(address: PgAddress): Effect.Effect<ClusterConnection, never, Scope.Scope> {
    return Effect.acquireRelease(Effect.sync(() => new ClusterConnection(address)), ({ connector }) => connector.drop())
  }

  query(sql: string, ...parameters: ReadonlyArray<PgTypes.Parameter>): Effect.Effect<ReadonlyArray<Row>, StoreFailure> {
    return this.connector.use((connection) => Effect.retry(queryOn(connection)(sql, ...parameters), retries))
  }
}
