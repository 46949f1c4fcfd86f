// Checks the flags --since and --until of a subcommand.
import { Effect } from "effect"
import { parseTime } from "../../broker/stream/streamFilter.ts"
import { wrongUsage } from "../../manage/ctl/subcommand.ts"
import type { EntryFilter } from "./api.ts"

export const requireTimes = (span: Pick<EntryFilter, "since" | "until">) => {
  const name = (["since", "until"] as const).find((one) => parseTime(span[one] ?? "now", 0) === undefined)
  if (name === undefined) return Effect.void
  return wrongUsage(`--${name}: expected an age such as 1h or an ISO time, not ${JSON.stringify(span[name])}`)
}
