// Asks the access rules in force what they would say to a client. Nothing is published or subscribed.
import { Effect } from "effect"
import { isIP } from "node:net"
import { awaited } from "../../access/rules/AskedRules.ts"
import { brokersOwn, type InForce } from "../../access/rules/Authorization.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import type { AccessQuestion } from "../../admin/accessApi.ts"
import { Invalid } from "../../manage/faults.ts"
import { isSystemTopic, parseSharedFilter, validateTopicFilter, validateTopicName } from "../../mqtt/Topic.ts"
import type { BuiltInAccess } from "../access/loadBuiltInAccess.ts"

export const testAccess = Effect.fnUntraced(
  function* (rules: InForce, builtIn: BuiltInAccess, question: AccessQuestion) {
    const { action, address = "127.0.0.1", client_id: clientId = "client", topic, user_name: userName } = question
    const { listener = "tcp", qos = "0", retain } = question
    if (isIP(address) === 0) return yield* new Invalid({ message: "address: expected an IP address" })
    if (action === "publish" && !validateTopicName(topic)) {
      return yield* new Invalid({ message: "topic: expected a topic name without wildcards" })
    }
    if (action === "subscribe" && !validateTopicFilter(parseSharedFilter(topic)?.filter ?? "")) {
      return yield* new Invalid({ message: "topic: expected a topic filter" })
    }
    const { auth_users, authentication, listeners } = builtIn.settings()
    const own = listeners.find(({ name }) => name === listener)?.authentication ?? []
    const superuser = (own.length > 0 ? own : authentication.links).includes("users") &&
      builtIn.users.find(auth_users.key === "client_id" ? clientId : userName ?? "")?.superuser === true
    const subject = { clientId, userName, address, listener, certificateName: undefined, superuser }
    const permissions = new Permissions(rules, subject, 0)
    const ask = () => {
      if (action === "subscribe") return permissions.subscribe(topic, Number(qos))
      return isSystemTopic(topic) ? brokersOwn : permissions.publish(topic, Number(qos), retain === "true")
    }
    let decision = ask()
    while (decision === awaited) {
      yield* Effect.callback<void>((resume) => Effect.sync(permissions.fetch(() => resume(Effect.void))))
      decision = ask()
    }
    return { allowed: decision.allowed, by: decision.by }
  }
)
