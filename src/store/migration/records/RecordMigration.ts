// The conversion of one kind of record, and the tools for values in JSON and in binary form.
import * as Predicate from "effect/Predicate"
import { JsonError, readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { tryOr } from "../../../base/std/errors.ts"
import type { RecordRow } from "../../Engine.ts"
import { RecordReader } from "../../records/RecordReader.ts"
import { RecordWriter } from "../../records/RecordWriter.ts"

/** Returns null to drop the record. A value that is current or unreadable is returned as it is. */
export type RecordMigration = (row: RecordRow) => RecordRow | null

export type Fields = { readonly [name: string]: unknown }

export const textOf = ({ value }: RecordRow): string =>
  Buffer.from(value.buffer, value.byteOffset, value.length).toString()

export const withText = (row: RecordRow, text: string): RecordRow => ({ ...row, value: Buffer.from(text) })

/** Returns undefined if the text is no JSON. */
export const parsed = (text: string): unknown => {
  const value = readRoundedJson(text)
  return value instanceof JsonError ? undefined : value
}

/** `change` returns undefined to keep the value. */
export const changingJson = (change: (value: unknown) => unknown) => (row: RecordRow): RecordRow => {
  const changed = change(parsed(textOf(row)))
  return changed === undefined ? row : withText(row, JSON.stringify(changed))
}

export const changingFields = (change: (fields: Fields) => Fields | undefined) =>
  changingJson((value) => Predicate.isObject(value) ? change(value) : undefined)

/** `complete` reads the value, and writes the fields that are missing at its end. */
export const completing = (complete: (from: RecordReader, tail: RecordWriter) => void) => (row: RecordRow): RecordRow =>
  tryOr(() => {
    const [from, tail] = [new RecordReader(row.value), new RecordWriter(32)]
    complete(from, tail)
    const isCompleted = tail.length > 0 && from.offset === row.value.length
    return isCompleted ? { ...row, value: Buffer.concat([row.value, tail.written()]) } : row
  }, row)
