// Ensures that only one broker writes to a schema. The lease is a row in the table `record` with a token, and each new
// holder gets a greater token. Every commit checks the token in its own transaction. So a broker that has lost the
// lease cannot write, whatever is between it and the server. Used by PostgresEngine.ts.
//
// A holder with a direct connection to the server is alive as long as it has the advisory lock (prepareWriter.ts).
// Behind a pooler such a lock has no meaning. So the holder also updates the row every two seconds. After ten seconds
// without an update, the holder counts as dead. Then a broker behind a pooler may take the lease, or another member of
// the cluster may adopt the store.
//
// Invariant: no token is used twice, and a broker that has lost its token never gets another one.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Deferred, Effect } from "effect"
import type { SqlError } from "effect/sql/SqlError"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { readRecord, writeRecord } from "../records/rows.ts"

export const leaseKind = "store lease"
const key = "writer"

export const beatSeconds = 2
export const silentSeconds = 10

interface Holder {
  readonly token: number
  readonly beats: number
  readonly isPooled: boolean
  readonly isGone: boolean
}

/** The value has the token and the number of heartbeats, each as float64, and one byte of flags. */
const valueBytes = 17

const bodyOf = ({ beats, isGone, isPooled, token }: Holder): Uint8Array => {
  const value = Buffer.alloc(valueBytes)
  value.writeDoubleLE(token, 0)
  value.writeDoubleLE(beats, 8)
  value.writeUInt8((isPooled ? 1 : 0) | (isGone ? 2 : 0), 16)
  const writer = new RecordWriter(64)
  writeRecord(writer, { kind: leaseKind, key, value })
  return writer.written().slice()
}

const holderOf = (body: Uint8Array): Holder => {
  const value = Buffer.from(readRecord(new RecordReader(body)).value)
  const flags = value.readUInt8(16)
  return {
    token: value.readDoubleLE(0),
    beats: value.readDoubleLE(8),
    isPooled: (flags & 1) !== 0,
    isGone: (flags & 2) !== 0
  }
}

/** The position of the token in the body, counted from 1 as in SQL. */
const tokenAt = bodyOf({ token: 0, beats: 0, isPooled: false, isGone: false }).length - valueBytes + 1

const here = `kind = '${leaseKind}' AND key_hash = sha256('${key}')`

export const inUse = (name: string): Effect.Effect<never, StoreFailure> =>
  Effect.fail(storeFailure(
    "locked",
    `store ${name}: another emqttd uses this store; choose another ?schema= in store.url, ` +
      "or start again later if a member of the cluster is adopting it"
  ))

export class Lease {
  private readonly schema: string
  private readonly name: string
  private held: Holder | undefined
  private readonly loss = Deferred.makeUnsafe<never, StoreFailure>()
  /** Fails when this broker notices that it has lost the lease. */
  readonly whenLost = Deferred.await(this.loss)

  constructor(schema: string, name: string) {
    this.schema = schema
    this.name = name
  }

  /**
   * An SQL condition that is true while this broker has the lease. It also locks the row until the transaction ends.
   * `parameter` stands for `token`.
   */
  condition(parameter: string): string {
    return `EXISTS (SELECT 1 FROM ${this.schema}.record WHERE ${here} AND ` +
      `substring(body FROM ${tokenAt} FOR 8) = ${parameter} FOR UPDATE)`
  }

  get token(): PgTypes.Parameter {
    const bytes = Buffer.alloc(8)
    bytes.writeDoubleLE(this.held?.token ?? 0)
    return PgTypes.bytea(bytes)
  }

  readonly lost: Effect.Effect<never, StoreFailure> = Effect.suspend(() =>
    Deferred.fail(this.loss, storeFailure("locked", `store ${this.name}: another emqttd has taken over this store`))
  ).pipe(Effect.andThen(this.whenLost))

  get wasTaken(): boolean {
    return this.held !== undefined
  }

  /** Takes the lease for a new connection, or checks that this broker still has it. */
  take(connection: PgConnection, isPooled: boolean): Effect.Effect<void, SqlError | StoreFailure> {
    return this.held === undefined ? this.acquire(connection, isPooled) : this.beat(connection, isPooled)
  }

  beat(connection: PgConnection, isPooled: boolean, isGone = false): Effect.Effect<void, SqlError | StoreFailure> {
    return Effect.suspend(() => {
      const { held, token } = this
      if (held === undefined) return Effect.void
      const next = this.held = { ...held, beats: held.beats + 1, isPooled, isGone }
      return connection.query(
        `UPDATE ${this.schema}.record SET body = $1 WHERE ${here} AND substring(body FROM ${tokenAt} FOR 8) = $2`,
        [PgTypes.bytea(bodyOf(next)), token]
      ).pipe(Effect.flatMap(({ rowCount }) => rowCount === 1 ? Effect.void : this.lost))
    })
  }

  private read(connection: PgConnection): Effect.Effect<Uint8Array | undefined, SqlError> {
    return Effect.map(
      connection.query(`SELECT body FROM ${this.schema}.record WHERE ${here}`),
      ({ rows: [row] }) => row?.["body"] instanceof Uint8Array ? row["body"] : undefined
    )
  }

  /** Watches the row for ten seconds. Fails as soon as its holder updates it. */
  requireSilence(connection: PgConnection): Effect.Effect<void, SqlError | StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      const found = yield* this.read(connection)
      for (let waited = 0; waited < silentSeconds; waited++) {
        yield* Effect.sleep("1 second")
        const now = yield* this.read(connection)
        if (now === undefined || found === undefined || !Buffer.from(now).equals(found)) return yield* inUse(this.name)
      }
    })
  }

  private acquire(connection: PgConnection, isPooled: boolean): Effect.Effect<void, SqlError | StoreFailure> {
    const { name, schema } = this
    return Effect.gen({ self: this }, function* () {
      const found = yield* this.read(connection)
      const before = found === undefined ? undefined : holderOf(found)
      if (before?.isPooled === true && !before.isGone) yield* this.requireSilence(connection)
      const next = { token: (before?.token ?? 0) + 1, beats: 0, isPooled, isGone: false }
      const body = PgTypes.bytea(bodyOf(next))
      // If several brokers try at the same time, only one finds the row unchanged.
      const { rowCount } = yield* found === undefined
        ? connection.query(
          `INSERT INTO ${schema}.record VALUES ('${leaseKind}', sha256('${key}'), '${key}', $1) ON CONFLICT DO NOTHING`,
          [body]
        )
        : connection.query(`UPDATE ${schema}.record SET body = $1 WHERE ${here} AND body = $2`, [
          body,
          PgTypes.bytea(found)
        ])
      if (rowCount !== 1) return yield* inUse(name)
      this.held = next
    })
  }
}
