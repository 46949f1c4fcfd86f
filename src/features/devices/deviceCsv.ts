// The list of devices as CSV.
import { csvLine, headLine, type Separator } from "../../manage/csvExport.ts"
import type { DeviceRow } from "./api.ts"

const columns = [
  "client_id",
  "display_name",
  "state",
  "tags",
  "note",
  "last_seen_at",
  "first_seen_at",
  "connected_at",
  "disconnected_at",
  "disconnect_reason",
  "last_message_at",
  "last_topic",
  "refused_at",
  "refusal_reason",
  "user_name",
  "address",
  "protocol"
] as const

/** New columns come last, so the others keep their places. */
const columnsOf = (
  hasTenants: boolean
): ReadonlyArray<keyof DeviceRow> => [
  ...columns,
  ...hasTenants ? ["tenant"] as const : [],
  "status",
  "status_since",
  "cause"
]

export const csvHead = (hasBom: boolean, separator: Separator, hasTenants: boolean): string =>
  headLine(columnsOf(hasTenants), hasBom, separator)

const cellOf = (row: DeviceRow, column: keyof DeviceRow): string | number => {
  const value = row[column] ?? ""
  if (typeof value === "object") return value.join(",")
  return typeof value === "number" && column !== "protocol" ? new Date(value).toISOString() : value
}

export const csvLines = (rows: ReadonlyArray<DeviceRow>, separator: Separator, hasTenants: boolean): string =>
  rows.map((row) => csvLine(columnsOf(hasTenants).map((column) => cellOf(row, column)), separator)).join("")
