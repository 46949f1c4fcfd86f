// Ensures that only one broker writes to a schema. The lease is a row in the table `record` with a fencing token, and
// each new holder gets a greater token. Every commit checks the token in its own transaction. So a broker that has lost
// the lease cannot write, whatever is between it and the server. Used by PostgresEngine.ts.
//
// A holder with a direct connection to the server is alive as long as it has the advisory lock (prepareWriter.ts).
// Behind a pooler such a lock has no meaning. So the holder also updates the row every two seconds. After ten seconds
// without an update, the holder counts as dead. Then a broker behind a pooler may take the lease, or another member of
// the cluster may adopt the store.
//
// In a shared database, the table of members decides who gets the store (cluster/PgSharedDatabase.ts).
// The row then has the mark of its member, and the next holder of that member's lease takes it without waiting.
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
import { hasTable } from "./schema.ts"

export const leaseKind = "store lease"
const key = "writer"

export const beatSeconds = 2
export const silentSeconds = 10

/** The lease of a member in the table of members. */
export interface MemberLease {
  readonly token: number
  /** Identifies the member and its cluster, as `markBytes` bytes in hex. */
  readonly mark: string
  /** An SQL condition that is true until another broker takes that lease. */
  readonly isHolder: string
}

export const markBytes = 8

interface LeaseHolder {
  readonly token: number
  readonly beats: number
  readonly isPooled: boolean
  readonly isGone: boolean
  /** "" if the holder is in no table of members. */
  readonly mark: string
}

/** The value has the token and the number of heartbeats, each as float64, and one byte of flags. The mark follows. */
const valueBytes = 17

const bodyOf = ({ beats, isGone, isPooled, mark, token }: LeaseHolder): Uint8Array => {
  const value = Buffer.alloc(valueBytes)
  value.writeDoubleLE(token, 0)
  value.writeDoubleLE(beats, 8)
  value.writeUInt8((isPooled ? 1 : 0) | (isGone ? 2 : 0), 16)
  const writer = new RecordWriter(64)
  writeRecord(writer, { kind: leaseKind, key, value: Buffer.concat([value, Buffer.from(mark, "hex")]) })
  return writer.written().slice()
}

const holderOf = (body: Uint8Array): LeaseHolder => {
  const value = Buffer.from(readRecord(new RecordReader(body)).value)
  const flags = value.readUInt8(16)
  return {
    token: value.readDoubleLE(0),
    beats: value.readDoubleLE(8),
    isPooled: (flags & 1) !== 0,
    isGone: (flags & 2) !== 0,
    mark: value.toString("hex", valueBytes)
  }
}

/** The position of the token in the body, counted from 1 as in SQL. */
const tokenAt = bodyOf({ token: 0, beats: 0, isPooled: false, isGone: false, mark: "" }).length - valueBytes + 1

const here = `kind = '${leaseKind}' AND key_hash = sha256('${key}')`

const readBody = (connection: PgConnection, schema: string): Effect.Effect<Uint8Array | undefined, SqlError> =>
  Effect.map(
    connection.query(`SELECT body FROM "${schema}".record WHERE ${here}`),
    ({ rows: [row] }) => row?.["body"] instanceof Uint8Array ? row["body"] : undefined
  )

/** The mark of the member to which the store in this schema belongs, or "". */
export const markIn = (connection: PgConnection, schema: string): Effect.Effect<string, SqlError> =>
  Effect.map(readBody(connection, schema), (body) => body === undefined ? "" : holderOf(body).mark)

export const inUse = (name: string): Effect.Effect<never, StoreFailure> =>
  Effect.fail(storeFailure(
    "locked",
    `store ${name}: another emqttd uses this store; if it is to be in a cluster with this node, ` +
      "restart it with the settings of the cluster first. A separate broker needs another ?schema= in store.url. " +
      "If a member of the cluster is adopting the store, start again later"
  ))

export class Lease {
  private readonly schema: string
  private readonly name: string
  private readonly member: MemberLease | undefined
  private held: LeaseHolder | undefined
  private readonly loss = Deferred.makeUnsafe<never, StoreFailure>()
  /** Fails when this broker notices that it has lost the lease. */
  readonly whenLost = Deferred.await(this.loss)

  constructor(schema: string, name: string, member?: MemberLease) {
    this.member = member
    this.schema = schema
    this.name = name
  }

  /**
   * An SQL condition that is true while this broker has the lease. It also locks the row until the transaction ends.
   * `parameter` stands for `token`.
   */
  condition(parameter: string): string {
    return `EXISTS (SELECT 1 FROM "${this.schema}".record WHERE ${here} AND ` +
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
        `UPDATE "${this.schema}".record SET body = $1 WHERE ${here} AND substring(body FROM ${tokenAt} FOR 8) = $2`,
        [PgTypes.bytea(bodyOf(next)), token]
      ).pipe(Effect.flatMap(({ rowCount }) => rowCount === 1 ? Effect.void : this.lost))
    })
  }

  /** True if the table of members has given this broker the store, so that the former holder has no right to it. */
  isGranted(connection: PgConnection): Effect.Effect<boolean, SqlError | StoreFailure> {
    const { member, schema } = this
    return Effect.gen(function* () {
      if (member === undefined || !(yield* hasTable(connection, schema, "record"))) return false
      if ((yield* markIn(connection, schema)) !== member.mark) return false
      return (yield* connection.query(`SELECT 1 WHERE ${member.isHolder}`)).rowCount === 1
    })
  }

  /** Watches the row for ten seconds. Fails as soon as its holder updates it. */
  requireSilence(connection: PgConnection): Effect.Effect<void, SqlError | StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      const found = yield* readBody(connection, this.schema)
      for (let waited = 0; waited < silentSeconds; waited++) {
        yield* Effect.sleep("1 second")
        const now = yield* readBody(connection, this.schema)
        if (now === undefined || found === undefined || !Buffer.from(now).equals(found)) return yield* inUse(this.name)
      }
    })
  }

  private acquire(connection: PgConnection, isPooled: boolean): Effect.Effect<void, SqlError | StoreFailure> {
    const { name, schema } = this
    const { isHolder = "true", mark = "", token = 0 } = this.member ?? {}
    return Effect.gen({ self: this }, function* () {
      const found = yield* readBody(connection, schema)
      const before = found === undefined ? undefined : holderOf(found)
      const mayRun = before?.isPooled === true && !before.isGone
      if (mayRun && !(yield* this.isGranted(connection))) yield* this.requireSilence(connection)
      // The schema of a member can be dropped and made again. The member's token keeps the new tokens above the old ones.
      const next = { token: Math.max((before?.token ?? 0) + 1, token), beats: 0, isPooled, isGone: false, mark }
      const body = PgTypes.bytea(bodyOf(next))
      // If several brokers try at the same time, only one finds the row unchanged.
      const { rowCount } = yield* found === undefined
        ? connection.query(
          `INSERT INTO "${schema}".record SELECT '${leaseKind}', sha256('${key}'), '${key}', $1 WHERE ${isHolder} ` +
            "ON CONFLICT DO NOTHING",
          [body]
        )
        : connection.query(`UPDATE "${schema}".record SET body = $1 WHERE ${here} AND body = $2 AND ${isHolder}`, [
          body,
          PgTypes.bytea(found)
        ])
      if (rowCount !== 1) return yield* inUse(name)
      this.held = next
    })
  }
}
