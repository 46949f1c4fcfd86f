// The traffic of devices as CSV.
import { trafficFields } from "../../../manage/clients/trafficSorts.ts"
import { csvLine, headLine, type Separator } from "../../../manage/csvExport.ts"
import type { TrafficRow } from "./api.ts"

const columns = ["period", "client_id", "display_name", "tenant", ...trafficFields] as const

export const csvHead = (hasBom: boolean, separator: Separator): string => headLine(columns, hasBom, separator)

export const csvLines = (rows: ReadonlyArray<TrafficRow>, separator: Separator): string =>
  rows.map((row) => csvLine(columns.map((column) => row[column] ?? ""), separator)).join("")
