// Small parts of the statements for PostgreSQL. A statement for many rows gets whole columns as arrays.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { type Effect, Result } from "effect"
import type { SqlError } from "effect/sql/SqlError"
import type { StoreFailure } from "../Engine.ts"

export type PgStep<A = void> = Effect.Effect<A, SqlError | StoreFailure>

export type Row = { readonly [column: string]: unknown }

/** Runs a statement, on the connection that its caller is using at the moment. */
export type Query = (sql: string, ...parameters: ReadonlyArray<PgTypes.Parameter>) => PgStep<ReadonlyArray<Row>>

export const number = PgTypes.float8

export const numbers = (values: ReadonlyArray<number | null>): PgTypes.Parameter =>
  Result.getOrThrow(PgTypes.array(values, PgTypes.OID.float8))

export const texts = (values: ReadonlyArray<string>): PgTypes.Parameter =>
  Result.getOrThrow(PgTypes.array(values, PgTypes.OID.text))

export const bodies = (values: ReadonlyArray<Uint8Array>): PgTypes.Parameter =>
  Result.getOrThrow(PgTypes.array(values, PgTypes.OID.bytea))

/** The parameter at this position, for `number` and for `numbers`. */
export const bigint = (position: number): string => `$${position}::float8::bigint`
export const bigints = (position: number): string => `$${position}::float8[]::bigint[]`

export const bytesIn = (value: unknown): Uint8Array => value instanceof Uint8Array ? value : new Uint8Array(0)

/**
 * PostgreSQL allows no NUL character in a text. The key of a replicated record has one between the record's kind and
 * its own key. The key column has U+0001 instead. The body of the record keeps the original key.
 */
export const recordKeyText = (key: string): string => key.replaceAll("\0", "\u0001")
