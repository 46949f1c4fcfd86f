// [MQTT-4.7.2-1] [MQTT5-4.7.2-1] within a tenant. Its filter `#` is `tenants/acme/#` in the broker, which would match its
// topic `$SYS/x`. Clients without a tenant see full topics, in which that level is an ordinary one, unless it
// is `$SYS`. Pure.
import { isOfTenant } from "../../config/sessionIds.ts"
import { tenantOfTopic, tenantsRoot } from "../../config/tenantNames.ts"
import type { Message } from "../../mqtt/Message.ts"

/** Takes a filter that matches the topic. Returns the tenant for which it does not, whether or not that exists. */
export const hidingTenant = (filter: string, topic: string): string | undefined => {
  const tenant = tenantOfTopic(filter)
  if (tenant === undefined) return undefined
  const first = tenantsRoot.length + tenant.length + 1
  return topic[first] === "$" && (filter[first] === "#" || filter[first] === "+") ? tenant : undefined
}

/** Like `hidingTenant`, for all subscribers: only a filter that names it gets the `$SYS` of a tenant. */
export const tenantOfUnnamedSystem = (filter: string, topic: string): string | undefined =>
  topic.split("/", 3)[2] === "$SYS" && filter.split("/", 3)[2] !== "$SYS" ? tenantOfTopic(topic) : undefined

export const isHiddenFrom = (sessionId: string, filter: string, topic: string): boolean =>
  isOfTenant(sessionId) && hidingTenant(filter, topic) !== undefined

interface Reading {
  readonly done: boolean
  next(maximumSteps?: number): Message | undefined
}

/** A turn skips at most this many hidden messages. */
const passedAtOnce = 100

/** The retained messages of a filter, without those that are hidden from this session. */
export const withoutHidden = (sessionId: string, filter: string, cursor: Reading): Reading =>
  !isOfTenant(sessionId) ? cursor : {
    get done() {
      return cursor.done
    },
    next: (maximumSteps) => {
      for (let passed = 0; passed < passedAtOnce || maximumSteps === undefined; passed++) {
        const message = cursor.next(maximumSteps)
        if (message === undefined || hidingTenant(filter, message.topic) === undefined) return message
      }
      return undefined
    }
  }
