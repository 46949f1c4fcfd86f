// A check finds lasting conditions of a node. A resource has its checks in a file `checks.ts`, and alertChecks.ts lists
// these files. Each broker loads them, so they import neither `api.ts` nor `handlers.ts` nor code of the cluster,
// except for types.
import type { Effect } from "effect"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import type { Work } from "../../base/otp/inSlices.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"

interface OfKinds {
  /** An alert of these kinds ends when the check no longer finds it. So a kind has only one check. */
  readonly kinds: ReadonlyArray<AlertKind>
}

/** Reads plain values, and takes a time that does not grow with the clients. A critical kind runs on each quiet beat. */
export interface PlainCheck extends OfKinds {
  readonly find: (node: ManagedNode) => Iterable<Finding>
}

/** Goes through something that can be large, such as all sessions. The more steps it takes, the less often it runs. */
export interface Scan extends OfKinds {
  readonly scan: (node: ManagedNode) => Work<Iterable<Finding>>
}

/** Has to wait for something, such as a disk. It runs as rarely as a short scan. */
export interface Probe extends OfKinds {
  readonly probe: (node: ManagedNode) => Effect.Effect<Iterable<Finding>>
  /** Asked on each quiet beat. With true, the probe runs earlier than usual. */
  readonly isDue?: (node: ManagedNode) => boolean
}

export type AlertCheck = PlainCheck | Scan | Probe
