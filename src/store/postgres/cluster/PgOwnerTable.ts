// The owners of the cluster's sessions in PostgreSQL. Each call needs one round trip.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, Schema } from "effect"
import { type StoreFailure, storeFailure } from "../../Engine.ts"
import { type OwnerChange, type OwnerRow, type OwnerTable, Stage } from "../../shared/OwnerTable.ts"
import { bigint, bigints, bodies, bytesIn, number, numbers, texts } from "../sql.ts"
import type { ClusterConnection } from "./ClusterConnection.ts"
import { idPrefix, withSettings } from "./clusterSchema.ts"

const OwnerRows = Schema.Array(
  Schema.NullOr(Schema.Struct({ node: Schema.String, token: Schema.Finite, began: Schema.Finite }))
)
const decodeRows = Schema.decodeUnknownSync(Schema.fromJsonString(OwnerRows))

const clockAhead = "the clock of this node is more than a day ahead of the clock of the database; " +
  "correct the clock that is wrong, and then restart this node"

export const decodeStage = Schema.decodeUnknownSync(Schema.Literals(Object.values(Stage)))

export class PgOwnerTable implements OwnerTable {
  private readonly connection: ClusterConnection
  private readonly name: string
  private readonly token: PgTypes.Parameter
  private readonly lost: Effect.Effect<never, StoreFailure>

  /** `token` is that of the lease. */
  constructor(connection: ClusterConnection, name: string, token: number) {
    this.connection = connection
    this.name = name
    this.token = number(token)
    this.lost = Effect.fail(storeFailure("locked", `store of ${name}: another emqttd has taken over this store`))
  }

  change(
    changes: ReadonlyArray<OwnerChange>,
    leastToken: number
  ): Effect.Effect<ReadonlyArray<OwnerRow | undefined>, StoreFailure> {
    const { connection } = this
    const called = connection.query(
      `CALL ${connection.schema}.change_owners(${bigint(1)}, ${bigint(2)}, $3::text[], $4::bytea[], ${bigints(5)}, ` +
        "$6::text[], $7::text[]::boolean[], NULL)",
      this.token,
      number(leastToken),
      texts(changes.map(({ _tag }) => _tag)),
      bodies(changes.map(({ clientId }) => Buffer.from(clientId))),
      numbers(changes.map((change) => "token" in change ? change.token : 0)),
      texts(changes.map((change) => "from" in change ? change.from : "")),
      texts(changes.map((change) => String("begins" in change && change.begins)))
    )
    return Effect.flatMap(called, ([result]) => {
      const answer = result?.["answer"]
      if (answer === "ahead") return Effect.fail(storeFailure("failing", clockAhead))
      return answer === null ? this.lost : Effect.succeed(decodeRows(answer).map((row) => row ?? undefined))
    })
  }

  readOwn(
    after: string,
    limit: number
  ): Effect.Effect<ReadonlyArray<{ readonly clientId: string; readonly token: number }>, StoreFailure> {
    const { connection } = this
    const page = connection.query(
      `SELECT client_id, token FROM ${connection.schema}.owner WHERE node = $1 AND client_id > $2 ` +
        `AND ${idPrefix("client_id")} >= ${idPrefix("$2")} ORDER BY ${idPrefix("client_id")}, client_id LIMIT ${
          bigint(3)
        }`,
      PgTypes.text(this.name),
      PgTypes.bytea(Buffer.from(after)),
      number(limit)
    )
    return Effect.map(
      page,
      (rows) =>
        rows.map((row) => ({
          clientId: Buffer.from(bytesIn(row["client_id"])).toString(),
          token: Number(row["token"])
        }))
    )
  }

  reach(stage: Stage): Effect.Effect<ReadonlyMap<string, Stage>, StoreFailure> {
    const { connection } = this
    return Effect.gen({ self: this }, function* () {
      const raised = yield* connection.query(
        `UPDATE ${connection.schema}.member SET stage = greatest(stage, $2) WHERE ${withSettings} ` +
          `AND token = ${bigint(1)} AND NOT released RETURNING name`,
        this.token,
        PgTypes.int4(stage)
      )
      if (raised.length === 0) return yield* this.lost
      const rows = yield* connection.query(`SELECT name, stage FROM ${connection.schema}.member`)
      return new Map(rows.map((row) => [String(row["name"]), decodeStage(row["stage"])]))
    })
  }
}
