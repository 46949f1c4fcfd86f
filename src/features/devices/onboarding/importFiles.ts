// What `emqttd ctl` and the page do with the plan of an import. Pure.
import type { ImportPlan, NewDevice, PlannedRow } from "./api.ts"
import { type Column, columns } from "./columns.ts"

/** No field gets a guard against formulas, because that would change a name or a password. */
export const csvOf = (rows: ReadonlyArray<ReadonlyArray<string>>, separator = ","): string => {
  const field = (text: string) => /^[\w./#@:-]*$/.test(text) ? text : `"${text.replaceAll('"', '""')}"`
  const text = rows.map((row) => `${row.map(field).join(separator)}\n`).join("")
  // Excel needs the byte order mark to recognize UTF-8.
  return /\P{ASCII}/u.test(text) ? `\ufeff${text}` : text
}

/** The result can be imported again, which continues an import that has stopped. */
export const devicesCsv = (devices: ReadonlyArray<NewDevice>, separator = ","): string => {
  const used = columns.filter((column) => column === "name" || devices.some((device) => device[column] !== undefined))
  const cell = (value: NewDevice[Column] = "") =>
    typeof value === "boolean" ? value ? "yes" : "" : typeof value === "string" ? value : value.join(", ")
  return csvOf([used, ...devices.map((device) => used.map((column) => cell(device[column])))], separator)
}

export const batchesOf = ({ rows }: Pick<ImportPlan, "rows">): ReadonlyArray<ReadonlyArray<NewDevice>> => {
  const batches: Array<Array<NewDevice>> = []
  for (const { batch, device } of rows) if (batch !== undefined) (batches[batch] ??= []).push(device)
  return batches
}

export const countOf = ({ rows }: ImportPlan, result: PlannedRow["result"]): number =>
  rows.filter((row) => row.result === result).length

/** The user exists and may be updated, but the row has nothing new. */
export const isUnchanged = ({ changes }: PlannedRow): boolean => changes?.length === 0
