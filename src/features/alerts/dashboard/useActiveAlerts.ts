// The active alerts of all nodes, and the health that follows from them. A node of release 0.3.0 has no alerts. While
// the cluster has such a node, the page also asks for its concerns, and shows them as alerts.
import type { ActiveAlerts } from "../api.ts"
import type { JointStatus } from "../../../manage/node/api.ts"
import type { Attention, Concern } from "../../../manage/overview/api.ts"
import type { HealthState } from "../../../metrics/AlertRow.ts"
import { isOpen } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { inTenant } from "../../../dashboard/state/tenants.ts"
import { alertTexts } from "./texts.ts"

export type ActiveAlert = ActiveAlerts["alerts"][number]

/** The kind of the rows that stand for concerns. No silence can name it. */
export const ofOlderNode = ""

const asAlert = ({ client_id, kind, message, node, since, subject }: Concern): ActiveAlert => ({
  ...alertTexts.olderNode,
  id: `${node} ${kind} ${subject}`,
  node,
  kind: ofOlderNode,
  subject,
  severity: "warning",
  message,
  manual: "docs/operate/upgrade.md",
  started_at: since ?? 0,
  last_at: since ?? 0,
  ended_at: null,
  count: 1,
  needs_acknowledgement: false,
  acknowledged_by: null,
  silenced: false,
  client_id
})

/** True if the alert leaves health ok. */
export const isQuiet = ({ severity, silenced }: ActiveAlert): boolean =>
  severity === "info" || (silenced && severity !== "critical")

/** The broker lists silenced alerts last, but a critical one is the reason for failing health. */
const urgencyOf = ({ severity }: ActiveAlert): number => Number(severity === "critical")

export const useActiveAlerts = (tenant?: string) => {
  const { error, value } = useLive<ActiveAlerts>(inTenant("alerts", tenant))
  const { error: statusError, value: status } = useLive<JointStatus>("status")
  const withoutAlerts = value?.missing ?? []
  const older = status?.nodes?.filter((one) => withoutAlerts.some(({ node }) => node === one.node)) ?? []
  // Equal paths are one request, so this costs nothing without an older node.
  const attention = useLive<Partial<Attention>>(older.length > 0 ? "attention" : "alerts").value
  const isOlder = ({ node }: { readonly node: string }) => older.some((one) => one.node === node)
  const concerns = attention?.concerns?.filter(isOlder).map(asAlert) ?? []
  const ofAttention = attention?.concerns === undefined ? withoutAlerts : attention.missing ?? []
  const absent = [...withoutAlerts.filter((one) => !isOlder(one)), ...ofAttention, ...status?.missing ?? []]
  const missing = [...new Map(absent.map((one) => [one.node, one])).values()]
  const isFailing = value?.health === "failing" || status?.health.ok === false ||
    older.some(({ store }) => store.failure !== "")
  const isOk = value?.health === "ok" && concerns.length + missing.length === 0
  const health: HealthState | undefined = value && (status || !isOpen("status"))
    ? (isFailing ? "failing" : isOk ? "ok" : "degraded")
    : undefined
  return {
    status,
    error: error ?? statusError,
    health,
    missing,
    /** The most severe comes first. Undefined until the response is there. */
    alerts: value && [...value.alerts, ...concerns].sort((one, other) => urgencyOf(other) - urgencyOf(one)),
    unlisted: value === undefined ? 0 : value.total - value.alerts.length
  }
}
