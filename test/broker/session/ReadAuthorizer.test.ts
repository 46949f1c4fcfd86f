import { assert, describe, it } from "@effect/vitest"
import { Authorization } from "../../../src/access/rules/Authorization.ts"
import { ReadAuthorizer } from "../../../src/broker/session/access/ReadAuthorizer.ts"
import type { SessionServices } from "../../../src/broker/session/SessionServices.ts"
import { storedSubscription, Subscriptions } from "../../../src/broker/session/subscriptions/Subscriptions.ts"
import { rulesOf, subjectOf } from "../../access/rules/asking.ts"

const options = {
  noLocal: false,
  qos: 0,
  retainAsPublished: false,
  retainHandling: 0,
  subscriptionIdentifier: 0
} as const

class CountedSubscriptions extends Subscriptions {
  looked = 0

  override *values() {
    for (const one of super.values()) {
      this.looked++
      yield one
    }
  }
}

describe("messages of a client whose subscriptions are wider than Mosquitto's acl_file lets it read", () => {
  it("cost no more with 20,000 subscriptions than with 1,000", () => {
    const rules = {
      authorization: new Authorization([rulesOf("mosquitto", "topic read a/1\n")], {
        noMatch: "allow",
        denyCovers: true
      })
    }
    // Only what the check needs of the services.
    const services = { clientHooks: { subscribing: null }, rules, scheduler: { now: 0 } } as unknown as SessionServices
    const subscriptions = new CountedSubscriptions({ owner: "", chargeSubscriptions() {}, chargeReaders() {} })
    for (let n = 0; n < 20_000; n++) {
      for (const one of storedSubscription({ ...options, topicFilter: `+/${n}` })) subscriptions.set(one)
    }
    const rights = { client: { subject: subjectOf(), mountpoint: "" }, denials: new Map(), checksAll: true }
    const acl = new ReadAuthorizer({ clientId: "c", services, subscriptions, lazyOutgoing: null }, rights, null)
    const refuses = (topic: string) => !acl.allows({ topic, qos: 0 }, { topicFilter: "+/1", qos: 0 })
    assert.isFalse(refuses("a/1"))
    for (let n = 2; n < 12; n++) assert.isTrue(refuses(`a/${n}`))
    assert.isAtMost(subscriptions.looked, 10 * 1_100)
  })
})
