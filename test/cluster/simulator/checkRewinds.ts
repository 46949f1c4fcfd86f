// What the checker expects of a run in which the database goes back in time.
import { commitsLost } from "../../../src/store/alerts.ts"
import type { Finding } from "./check.ts"
import type { Sent } from "./Client.ts"
import type { Run } from "./Run.ts"

/** The longest way of an acknowledgement from a commit to its publisher, in ms. */
const latencyMillis = 100

/** True if the message was acknowledged in the time span of the alert. No other message may be lost. */
export const wasRewound = ({ database }: Run, { acknowledgedAt, at }: Sent): boolean =>
  database?.standby.rewinds.some(({ from, noticedAt, promotedAt }) =>
    acknowledgedAt >= from && at <= (noticedAt ?? promotedAt) + latencyMillis
  ) === true

/** The sessions are as they were before the lag, so their clients get messages and states again that they have had. */
const repetitions: ReadonlyArray<Finding["kind"]> = ["duplicate", "order", "stale", "revived", "status"]

export const withRewinds = (run: Run, findings: ReadonlyArray<Finding>): ReadonlyArray<Finding> => {
  const rewinds = run.database?.standby.rewinds ?? []
  if (rewinds.length === 0) return findings
  const isTold = run.running.some(({ broker }) =>
    broker.services.log.alerts.active.some(({ kind }) => kind === commitsLost)
  )
  const needsAlert = rewinds.some(({ noticedAt }) => noticedAt !== undefined) ||
    findings.some(({ excuse }) => excuse === "lost commits")
  return [
    ...findings.map((one): Finding => repetitions.includes(one.kind) ? { ...one, excuse: "lost commits" } : one),
    ...needsAlert && !isTold ? [{ kind: "alert", text: "no node tells of the lost commits" } as const] : []
  ]
}
