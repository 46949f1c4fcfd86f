// The daily usage as CSV.
import { csvLine, headLine, type Separator } from "../../../manage/csvExport.ts"
import type { UsagePage } from "./api.ts"

/** New columns come last, so the others keep their places. */
const columns = [
  "day",
  "tenant",
  "generation",
  "removed",
  "messages_in",
  "messages_out",
  "bytes_in",
  "bytes_out",
  "connects",
  "peak_connections",
  "stored_bytes",
  "complete",
  "packet_bytes_in",
  "packet_bytes_out"
] as const

export const csvHead = (hasBom: boolean, separator: Separator): string => headLine(columns, hasBom, separator)

export const csvLines = ({ complete, usage }: UsagePage, separator: Separator): string =>
  usage.map((row) => csvLine(columns.map((name) => name === "complete" ? complete : row[name] ?? ""), separator)).join(
    ""
  )
