// The daily usage as CSV.
import { csvLine, headLine, type Separator } from "../../../manage/csvExport.ts"
import type { UsagePage } from "./api.ts"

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
  "stored_bytes"
] as const

export const csvHead = (hasBom: boolean, separator: Separator): string =>
  headLine([...columns, "complete"], hasBom, separator)

export const csvLines = ({ complete, usage }: UsagePage, separator: Separator): string =>
  usage.map((row) => csvLine([...columns.map((column) => row[column] ?? ""), complete], separator)).join("")
