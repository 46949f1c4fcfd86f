// The list of devices as CSV, for the API and for `emqttd ctl`. No cell is a formula for a spreadsheet.
import { csvCellBeside } from "../../messageRules/sinks/file/csv.ts"
import type { DeviceRow, ExportQuery } from "./api.ts"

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

/** It comes last, so the other columns keep their places. */
const withTenant = [...columns, "tenant"] as const

type Separator = ExportQuery["separator"]

const characterOf = (separator: Separator): string => separator === "semicolon" ? ";" : ","

/** With a byte order mark, a spreadsheet recognizes UTF-8. */
export const csvHead = (hasBom: boolean, separator: Separator, hasTenants = false): string =>
  `${hasBom ? "\ufeff" : ""}${(hasTenants ? withTenant : columns).join(characterOf(separator))}\r\n`

const cellOf = (row: DeviceRow, column: (typeof withTenant)[number], between: string): string => {
  const value = row[column]
  if (typeof value !== "number") {
    return csvCellBeside(between, typeof value === "string" ? value : value?.join(",") ?? "")
  }
  return column === "protocol" ? String(value) : new Date(value).toISOString()
}

export const csvLines = (rows: ReadonlyArray<DeviceRow>, separator: Separator, hasTenants = false): string => {
  const between = characterOf(separator)
  const shown = hasTenants ? withTenant : columns
  return rows.map((row) => `${shown.map((column) => cellOf(row, column, between)).join(between)}\r\n`).join("")
}
