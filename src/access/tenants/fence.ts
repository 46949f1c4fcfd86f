// Keeps clients without a login or a grant (sourceGrants.ts) away from the topics, presence events and dead letters of
// tenants, and from alarms, whatever the access rules say.
// The fence covers all topics below "tenants/", so a new tenant needs no check of older subscriptions.
import type { Settings } from "../../config/Settings.ts"
import { tenantsRoot } from "../../config/tenantNames.ts"
import { matchesName, overlaps } from "../../mqtt/topicRelations.ts"
import type { Decision, Subject } from "../rules/Rule.ts"

/** A certificate that the listener has verified is a login too. */
export const hasLoggedIn = ({ by, certificateName, tenant }: Subject): boolean =>
  by !== "anonymous" || certificateName !== undefined || tenant !== undefined

export const fenced = (why: string): Decision => ({
  allowed: false,
  file: undefined,
  line: 0,
  by: `tenants: ${why}`
})

export interface Fence {
  /** They match the topics outside of "tenants/" under which the broker publishes data of tenants. */
  readonly filters: ReadonlyArray<string>
  readonly whyFenced: (subject: Subject) => string | undefined
  /** False if the source of this login has only the default grant. */
  readonly isDeclared: (subject: Subject) => boolean
}

export const fencedFilters = ({ shared }: Settings): ReadonlyArray<string> => [
  `$SYS/brokers/+/${tenantsRoot}+/#`,
  "$SYS/brokers/+/alarms/+",
  ...shared.groups.flatMap(({ deadLetterTopic: topic }) => topic === "" ? [] : `${topic}/+/+/+/${tenantsRoot}+/#`)
]

/** Takes a topic or a filter. */
export const isBehindFence = ({ filters }: Fence, topic: string): boolean =>
  topic.startsWith(tenantsRoot) || filters.some((one) => matchesName(one, topic))

/** True for a filter such as "#", whose messages have to be checked one by one. */
export const crossesFence = ({ filters }: Fence, filter: string): boolean =>
  overlaps(filter, `${tenantsRoot}+/#`) || filters.some((one) => overlaps(filter, one))
