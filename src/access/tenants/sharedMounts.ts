// Finds the mount points of listeners that lead to the topics of a tenant, such as "tenants/%u/".
// Invariant: a client without a tenant is never mounted inside one.
import type { ListenerSettings, Settings } from "../../config/Settings.ts"
import { tenantMountpoint, tenantOfTopic, tenantsRoot } from "../../config/tenantNames.ts"
import { TopicTemplate } from "../../config/TopicTemplate.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Subject } from "../rules/Rule.ts"
import { whyFenced } from "./sourceGrants.ts"
import type { Tenants } from "./Tenants.ts"

const hasPlaceholder = (mountpoint: string): boolean => new TopicTemplate(mountpoint, "anywhere").parts.length > 1

/** The listeners that may mount a client inside this tenant. */
export const listenersAmongTenants = ({ listeners }: Settings, name: string): ReadonlyArray<ListenerSettings> =>
  listeners.filter(({ enabled, mountpoint }) => {
    const [fixed = ""] = new TopicTemplate(mountpoint, "anywhere").parts
    const own = tenantMountpoint(name)
    return enabled && fixed.startsWith(tenantsRoot) &&
      (fixed.startsWith(own) || (fixed !== mountpoint && own.startsWith(fixed)))
  })

/** `mountpoint` is that of a client without a tenant. */
export const mountRefusal = (
  tenants: Tenants,
  settings: Settings,
  subject: Subject,
  mountpoint: string
): MqttRefusal | undefined => {
  if (!tenants.wereUsed || !(mountpoint.startsWith(tenantsRoot) || tenantsRoot.startsWith(mountpoint))) return undefined
  const name = tenantOfTopic(mountpoint)
  const template = settings.listeners.find((one) => one.name === subject.listener)?.mountpoint ?? ""
  // A fixed "tenants/" is meant for the operator's services. With "%c/", a client could choose it.
  const isShared = name === undefined
    ? whyFenced(settings, subject) !== undefined || hasPlaceholder(template)
    : tenants.find(name) !== undefined
  if (!isShared) return undefined
  return {
    reasonCode: ReasonCode.NotAuthorized,
    reason: `it has no tenant, but listeners.${subject.listener}.mountpoint leads it to the topics of ${
      name === undefined ? "tenants" : `the tenant ${name}`
    }`,
    reasonForClient: "Not authorized"
  }
}
