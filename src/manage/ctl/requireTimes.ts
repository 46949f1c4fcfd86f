// Checks the flags --since and --until of a subcommand.
import { Effect } from "effect"
import { parseTime } from "../../broker/stream/streamFilter.ts"
import type { SpanQuery } from "../spanOf.ts"
import { wrongUsage } from "./subcommand.ts"

export const requireTimes = (span: SpanQuery) => {
  const name = (["since", "until"] as const).find((one) => parseTime(span[one] ?? "now", 0) === undefined)
  if (name === undefined) return Effect.void
  return wrongUsage(`--${name}: expected an age such as 1h or an ISO time, not ${JSON.stringify(span[name])}`)
}
