// The result of `emqttd ctl status --check`, by the conventions of Nagios plugins: one line, and an exit code.
import { plain } from "../../base/terminal/render.ts"
import { severities } from "../../metrics/AlertKind.ts"
import type { Status } from "../node/api.ts"

const codes = { OK: 0, WARNING: 1, CRITICAL: 2, UNKNOWN: 3 } as const
const results = { ok: "OK", degraded: "WARNING", failing: "CRITICAL" } as const

/** NRPE 2 passes on 1,024 bytes, and the performance data come last. */
const longestText = 600

export interface CheckResult {
  readonly code: number
  readonly line: string
}

/** A "|" would begin the performance data. */
export const checkResult = (
  result: keyof typeof codes,
  text: string,
  figures: ReadonlyArray<string> = []
): CheckResult => {
  const safe = plain(text).replaceAll("|", "/")
  const shown = safe.length > longestText ? `${safe.slice(0, longestText).toWellFormed()}…` : safe
  return {
    code: codes[result],
    line: `EMQTTD ${result} - ${shown}${figures.length === 0 ? "" : ` | ${figures.join(" ")}`}`
  }
}

export const checkOfStatus = (status: Status): CheckResult => {
  const { connections, event_loop_lag_ms, health, memory, sessions } = status
  const { state } = health
  const causes = [...health.reasons, ...health.causes]
  return checkResult(results[state], state === "ok" ? "health ok" : `health ${state}: ${causes.join("; ")}`, [
    `connections=${connections};;;0`,
    `sessions=${sessions};;;0`,
    `memory=${memory.resident_bytes}B;;;0;${memory.limit_bytes}`,
    `event_loop_lag=${event_loop_lag_ms}ms;;;0`,
    ...severities.toReversed().map((one) => `alerts_${one}=${health.alerts[one]};;;0`)
  ])
}
