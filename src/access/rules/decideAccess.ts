// Decides one publish or subscription for `emqttd acl test` and for the API, as the broker would for a client.
import { Effect } from "effect"
import { isSystemTopic } from "../../mqtt/Topic.ts"
import { awaited } from "./AskedRules.ts"
import { brokersOwn } from "./Authorization.ts"
import type { Permissions } from "./Permissions.ts"
import type { Action } from "./Rule.ts"

export const decideAccess = Effect.fnUntraced(function* (
  permissions: Permissions,
  { action, qos, retain, topic }: { action: Action; qos: number; retain: boolean; topic: string }
) {
  if (action === "publish" && isSystemTopic(topic)) return brokersOwn
  while (true) {
    const decision = action === "publish" ? permissions.publish(topic, qos, retain) : permissions.subscribe(topic, qos)
    if (decision !== awaited) return decision
    yield* Effect.callback<void>((resume) => Effect.sync(permissions.fetch(() => resume(Effect.void))))
  }
})
