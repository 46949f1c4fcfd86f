// The state of the renewal of certificates, for alerts, metrics and health checks.
import { Context } from "effect"
import type { Parts } from "../../../manage/server/NodeParts.ts"

export interface RenewalFailure {
  readonly file: string
  readonly reason: string
}

/** The times are in ms since 1970. */
export interface AcmeStatus {
  /** Undefined while there is no certificate for the settings. */
  readonly renewsAt: number | undefined
  /** True while the CA may soon send a challenge. */
  readonly expectsChallenge: boolean
  /** Why the last order has failed, or why this node cannot order. */
  readonly failure:
    | { readonly code: string; readonly reason: string; readonly since?: number; readonly retryAt?: number }
    | undefined
}

export class RenewalStatus extends Context.Service<RenewalStatus, {
  /** Returns undefined without `[acme]`. */
  readonly acmeStatus: () => AcmeStatus | undefined
  /** The certificates of the own CA that are due and could not be renewed. */
  readonly renewalFailures: () => ReadonlyArray<RenewalFailure>
}>()("emqttd/RenewalStatus") {}

export type RenewingNode = Parts<
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "httpAddresses"
  | "journal"
  | "listeners"
  | "live"
  | "log"
  | "reloadCertificates"
  | "scheduler"
>
