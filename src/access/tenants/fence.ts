// Keeps clients without a login or a grant (sourceGrants.ts) away from the topics and presence events of tenants,
// whatever the access rules say.
// The fence covers all topics below "tenants/", so a new tenant needs no check of older subscriptions.
import { tenantsRoot } from "../../config/tenantNames.ts"
import { overlaps } from "../../mqtt/topicRelations.ts"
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

const presenceEvents = /^\$SYS\/brokers\/[^/]*\/tenants\//

/** Takes a topic or a filter. */
export const isBehindFence = (topic: string): boolean => topic.startsWith(tenantsRoot) || presenceEvents.test(topic)

/** True for a filter such as "#", whose messages have to be checked one by one. */
export const crossesFence = (filter: string): boolean =>
  overlaps(filter, `${tenantsRoot}+/#`) || overlaps(filter, `$SYS/brokers/+/${tenantsRoot}+/clients/+/+`)
