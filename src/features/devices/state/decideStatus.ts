// Decides the state of a device and its cause, for lists, timelines, alerts and notifications. Pure.
// All times are in ms on the broker's clock, and 0 stands for never or unknown.
import type { Cause, State } from "./causes.ts"

export interface Status {
  readonly state: State
  /** Undefined only while the device is online. */
  readonly cause: Cause | undefined
  readonly since: number
}

interface Incident {
  readonly cause: Cause
  readonly since: number
}

export interface DeviceFacts {
  /** It has a connection, or its gateway says that it is available. */
  readonly isOnline: boolean
  /** The start of its last connection. */
  readonly connectedAt: number
  /** The end of its last connection, or the report of its gateway. */
  readonly ended?: Incident | undefined
  /** Set if it has been refused since its last connection. */
  readonly refused?: Incident | undefined
  /** Set while it loses one connection after the other. */
  readonly flapping?: Incident | undefined
  /** Set while its node or its gateway is down. The other facts are then the last known ones. */
  readonly unreachable?: Incident | undefined
  /** The certificate of its last connection has expired. TLS then refuses it before it can say who it is. */
  readonly hasExpiredCertificate?: boolean | undefined
  /** Its last message, if a watch misses the next one. */
  readonly silentSince?: number | undefined
  /** A watch has waited too long for it. An offline device then no longer counts as flapping. */
  readonly isOverdue?: boolean | undefined
  /** The start of a silence that covers it. */
  readonly maintenanceSince?: number | undefined
}

export const decideStatus = (facts: DeviceFacts): Status => {
  const { connectedAt, ended, flapping, isOnline, maintenanceSince, refused, silentSince, unreachable } = facts
  if (maintenanceSince !== undefined) return { state: "maintenance", cause: "silenced", since: maintenanceSince }
  if (isOnline) {
    if (unreachable !== undefined) return { state: "offline", ...unreachable }
    if (flapping !== undefined) return { state: "flapping", ...flapping }
    if (silentSince !== undefined) return { state: "silent", cause: "no_message", since: silentSince }
    return { state: "online", cause: undefined, since: connectedAt }
  }
  if (refused !== undefined) return { state: "refused", ...refused }
  // A device that failed before its node or gateway keeps its own cause.
  const end = ended ?? unreachable
  if (connectedAt === 0 && end === undefined) return { state: "never_connected", cause: "not_installed", since: 0 }
  const { cause, since }: Incident = end ?? { cause: "unknown", since: connectedAt }
  if (facts.hasExpiredCertificate === true) return { state: "offline", cause: "certificate_expired", since }
  if (flapping !== undefined && facts.isOverdue !== true) return { state: "flapping", ...flapping }
  return { state: "offline", cause, since }
}
