// An alert as it leaves its node: for the API, other nodes, channels and `$SYS`. Health follows from these rows.
import { isAtLeast, type Severity } from "./AlertKind.ts"

/** The subject of the row that counts for all subjects above the limit of its kind. */
export const othersInRow = "(others)"

/** The row of an outage names this many of its failures. */
export const maxAffected = 50

/** A device or topic that has failed. */
export type Affected = {
  /** Its client id or topic. A client has chosen this text. */
  readonly subject: string
  /** The name that the operator has set. It is never the text of a client or a tenant. */
  readonly name: string | null
  /** Such as "offline", "silent", "refused" or "flapping". */
  readonly state: string
  /** A code for programs. */
  readonly cause: string
  /** The cause and the cure in the broker's own sentences. */
  readonly reason: string
  readonly advice: string
  /** The values that a watch has found, as in "payload.temp is 9.5". A client has chosen them. */
  readonly values?: string
  /** In ms since 1970. */
  readonly since: number
  /** Orders the failures that one node has found. */
  readonly sequence: number
}

/** One alert stands for `count` devices or topics of a watch, as in a mass outage. */
export type Outage = {
  /** The operator has set this name. */
  readonly watch: string
  /** The values that all of them share, by "tag", "address", "gateway" or "node". Clients and tenants can choose them. */
  readonly common: ReadonlyArray<{ readonly by: string; readonly value: string }>
  /** Only in a notification: the channel knows the outage, and `affected` has the failures since then. */
  readonly is_further?: boolean
}

/** The additions of an alert about devices or topics. */
export interface Particulars {
  /** One entry, or the latest failures of an outage. */
  readonly affected?: ReadonlyArray<Affected>
  readonly outage?: Outage
}

/** The times are in ms since 1970. */
export interface AlertRow extends Particulars {
  readonly id: string
  readonly node: string
  readonly kind: string
  /** The affected part, such as a client id, a bridge, a setting or the node. */
  readonly subject: string
  readonly severity: Severity
  readonly title: string
  readonly message: string
  readonly advice: string
  /** The page of the manual, as in "docs/operate/store.md#when-the-disk-is-full". */
  readonly manual: string
  readonly started_at: number
  readonly last_at: number
  /** Null while the alert is active. */
  readonly ended_at: number | null
  readonly count: number
  /** True for lost acknowledged messages. Such an alert ends only when an operator acknowledges it. */
  readonly needs_acknowledgement: boolean
  readonly acknowledged_by: string | null
  readonly silenced: boolean
  /** The events of this client have the details. */
  readonly client_id?: string | undefined
  /** The tenant of that client. */
  readonly tenant?: string
  /** Only in a notification: the subject, if the operator has chosen it. Titles may show it. */
  readonly name?: string
  /** Only in a notification: the alert keeps ending and returning. */
  readonly flapping?: boolean
}

/** From the best to the worst. */
export const healthStates = ["ok", "degraded", "failing"] as const
export type HealthState = (typeof healthStates)[number]

/** A silence hides no critical alert from health. */
export const healthOf = (active: ReadonlyArray<Pick<AlertRow, "severity" | "silenced">>): HealthState => {
  if (active.some(({ severity }) => severity === "critical")) return "failing"
  return active.some(({ severity, silenced }) => !silenced && isAtLeast(severity, "warning")) ? "degraded" : "ok"
}
