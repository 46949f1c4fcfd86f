// A check finds lasting conditions of its subject, such as some parts of a node. Checks stand in files `checks.ts`.
// alertChecks.ts lists those of the core, and a feature adds its own to the monitor. They run without a request, so
// they import neither `api.ts` nor `handlers.ts` nor code of the cluster, except for types.
import type { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import type { Finding } from "../../metrics/Alerts.ts"

interface OfKinds {
  /** An alert of these kinds ends when the check no longer finds it. So a kind has only one check. */
  readonly kinds: ReadonlyArray<AlertKind>
}

/**
 * Reads plain values, and takes a time that does not grow with the clients. A critical kind runs on each quiet beat.
 */
export interface PlainCheck<Subject> extends OfKinds {
  readonly find: (subject: Subject) => Iterable<Finding>
}

/** Goes through something that can be large, such as all sessions. The more steps it takes, the less often it runs. */
export interface Scan<Subject> extends OfKinds {
  readonly scan: (subject: Subject) => Work<Iterable<Finding>>
}

/** Has to wait for something, such as a disk. It runs as rarely as a short scan. */
export interface Probe<Subject> extends OfKinds {
  readonly probe: (subject: Subject) => Effect.Effect<Iterable<Finding>>
  /** Asked on each quiet beat. With true, the probe runs earlier than usual. */
  readonly isDue?: (subject: Subject) => boolean
}

export type AlertCheck<Subject = void> = PlainCheck<Subject> | Scan<Subject> | Probe<Subject>

export const boundTo = <Subject>(subject: Subject, check: AlertCheck<Subject>): AlertCheck => {
  const { kinds } = check
  if ("find" in check) return { kinds, find: () => check.find(subject) }
  if ("scan" in check) return { kinds, scan: () => check.scan(subject) }
  return { kinds, probe: () => check.probe(subject), isDue: () => check.isDue?.(subject) === true }
}
