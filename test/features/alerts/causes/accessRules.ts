// Access rules that deny what a client has subscribed to.
import { messageMissed, subscriptionWithheld } from "../../../../src/broker/session/alerts.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { eventually } from "../../../support/eventually.ts"
import type { Cause } from "../Cause.ts"
import { leave, publish, resume, withToml } from "../losing.ts"

export const causes: ReadonlyArray<Cause> = [{
  kind: subscriptionWithheld,
  cause: async ({ start }) => {
    const node = await start(withToml(`authorization.sources = [{ type = "built_in" }]`))
    await leave(node)
    await publish(node, 3)
    const rule = { effect: "deny", action: "subscribe", topics: ["t"] }
    await adminCall(node, "POST", "/api/v1/rules", { rule })
    await resume(node)
    await eventually("the messages wait", () => node.broker.sessions.get("reader")?.outgoing.withheldCount === 3)
    const end = () => adminCall(node, "DELETE", "/api/v1/rules/1")
    return { subject: "reader", message: /subscription to t \(built_in:1\).*keeps 3 messages/, end }
  }
}, {
  kind: messageMissed,
  cause: async ({ start }) => {
    const node = await start(withToml(`authorization.sources = [{ type = "built_in" }]`))
    await leave(node)
    await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "deny", action: "subscribe", topics: ["t"] } })
    // A message of the same millisecond counts as older than the denial.
    const { services: { scheduler }, sessions } = node.broker
    const deniedAt = () => sessions.get("reader")?.lazyOutgoing?.acl?.madeAt ?? Infinity
    await eventually("the denial holds", () => deniedAt() < scheduler.refresh())
    await publish(node, 3)
    await eventually("all are missed", () => node.broker.counters.deliveries_dropped_denied_total === 3)
    return { subject: "reader", message: /3 messages, because a subscription was denied \(built_in:1\)/, count: 3 }
  }
}]
