// Says what the access rules make of an existing subscription. A denied subscription stays, and its messages are
// withheld (ReadAuthorizer.ts). These functions change nothing.
import { awaited } from "../../../access/rules/AskedRules.ts"
import type { InForce } from "../../../access/rules/Authorization.ts"
import type { Permissions } from "../../../access/rules/Permissions.ts"
import type { Decision, Subject } from "../../../access/rules/Rule.ts"
import { aclFilter, type Subscription } from "../../router/Subscription.ts"
import { unmountedFilter } from "../mountpoint.ts"

/** The client of a session as the access rules know it, with the mount point of its topics. */
export interface ClientIdentity {
  readonly subject: Subject
  readonly mountpoint: string
  /** Set if only the client id and the user name of the subject are known (lastClient.ts). */
  readonly hasOnlyNames?: true
}

/** Returns true if the access rules cannot distinguish the two clients. */
export const isSameClient = (a: ClientIdentity, b: ClientIdentity): boolean =>
  a.mountpoint === b.mountpoint && a.subject.clientId === b.subject.clientId &&
  a.subject.userName === b.subject.userName && a.subject.address === b.subject.address &&
  a.subject.listener === b.subject.listener && a.subject.certificateName === b.subject.certificateName &&
  a.subject.superuser === b.subject.superuser && a.subject.rules === b.subject.rules &&
  a.subject.claims === b.subject.claims && a.subject.by === b.subject.by && a.subject.source === b.subject.source

/** `by` names the rule or the source. The tag says which messages the subscription still delivers. */
export type Verdict =
  /** A deny rule matches some of its topics, and `grant` allows the rest. */
  | { readonly _tag: "Overlaps"; readonly by: string; readonly grant: Decision }
  /** No rule allows the whole filter. It delivers the topics to which the client may subscribe one by one. */
  | { readonly _tag: "Uncovered"; readonly by: string }
  /** The filter itself is refused, so it delivers nothing. "Unchecked": it has come from another session. */
  | { readonly _tag: "Refused" | "RefusedByPlugin" | "Unchecked"; readonly by: string }

export interface Denial {
  readonly verdict: Verdict
  /** When it began, by the broker's clock. */
  readonly since: number
  /** The messages that were published during the denial, and so were not queued. */
  dropped: number
}

/** A client must not reach clients of another listener through a session that began there. */
const outside: Verdict = { _tag: "Refused", by: "the mount point of the listener" }

/** Returns "awaited" if a result has to be fetched, and "unknown" if its source has not responded. */
export const verdictOn = (
  subscription: Pick<Subscription, "filter" | "qos" | "stream" | "topicFilter">,
  { mountpoint }: ClientIdentity,
  permissions: Permissions,
  { authorization }: InForce
): Verdict | "allowed" | "awaited" | "unknown" => {
  const filter = unmountedFilter(mountpoint, aclFilter(subscription))
  if (filter === undefined) return outside
  const decision = permissions.subscribe(filter, subscription.qos)
  const { allowed, by, file } = decision
  if (decision === awaited) return "awaited"
  if (decision.sourceFailed === true) return "unknown"
  if (allowed) return "allowed"
  if (decision.isLiteral === true || (file === undefined && decision !== authorization.noMatch)) {
    return { _tag: "Refused", by }
  }
  const grant = permissions.subscribe(filter, subscription.qos, false)
  if (grant.allowed) return { _tag: "Overlaps", by, grant }
  // The rule holds without the other source. Only the rest of the filter is open.
  if (grant === awaited && permissions.wanting) return "awaited"
  const isOpen = grant === awaited || grant.sourceFailed === true
  return isOpen ? { _tag: "Overlaps", by, grant: unasked } : { _tag: "Uncovered", by }
}

/** Stands for a source that has not responded. It had allowed the filter before. */
const unasked: Decision = { allowed: true, file: undefined, line: 0, by: "", sourceFailed: true }
