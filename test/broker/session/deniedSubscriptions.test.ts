import { assert, describe, it } from "@effect/vitest"
import { Authorization } from "../../../src/access/rules/Authorization.ts"
import { Permissions } from "../../../src/access/rules/Permissions.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { deniedSubscriptions } from "../../../src/broker/session/access/applyRules.ts"
import type { ClientConnection } from "../../../src/broker/session/ClientConnection.ts"
import { storedSubscription, Subscriptions } from "../../../src/broker/session/subscriptions/Subscriptions.ts"
import { rulesOf, subjectOf } from "../../access/rules/asking.ts"

const authorizationOf = (text: string) =>
  new Authorization([rulesOf("acl_config", text)], { noMatch: "allow", denyCovers: true })

const subscriptionsTo = (count: number): Subscriptions => {
  const subscriptions = new Subscriptions({ owner: "", chargeSubscriptions: () => {}, chargeReaders: () => {} })
  const options = {
    noLocal: false,
    qos: 0,
    retainAsPublished: false,
    retainHandling: 0,
    subscriptionIdentifier: 0
  } as const
  for (let n = 0; n < count; n++) {
    for (const one of storedSubscription({ ...options, topicFilter: `plant/${n}` })) subscriptions.set(one)
  }
  return subscriptions
}

describe("the subscriptions of a client that is re-authorized", () => {
  it("are checked some at a time, and all by the same rules", () => {
    const rules = { authorization: authorizationOf(`{deny, all, subscribe, ["plant/0", "plant/9999"]}.`) }
    const log = new EventLog(() => {}, () => 0, 1_000)
    const subject = subjectOf()
    // Only what the check needs of a connection.
    const connection = {
      mountpoint: "",
      subject,
      sessionId: subject.clientId,
      services: { rules, log, counters: new Counters() }
    } as unknown as ClientConnection
    const subscriptions = subscriptionsTo(10_000)
    let turns = 0
    const check = () =>
      deniedSubscriptions(
        connection,
        subscriptions,
        new Permissions(rules, subject, 0),
        "the rules have changed",
        () => turns++
      )
    while (turns < 20) assert.isUndefined(check())
    rules.authorization = authorizationOf(`{deny, all, subscribe, ["plant/1"]}.`)
    let denied = check()
    while (denied === undefined) denied = check()
    assert.deepStrictEqual(denied, ["plant/1"])
    assert.isAbove(turns, 20 + 50)
    assert.isBelow(turns, 20 + 200)
  })
})
