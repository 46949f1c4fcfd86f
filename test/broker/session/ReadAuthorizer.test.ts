import { assert, describe, it } from "@effect/vitest"
import { Authorization } from "../../../src/access/rules/Authorization.ts"
import { Permissions } from "../../../src/access/rules/Permissions.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { Observers } from "../../../src/metrics/Observers.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { ReadAuthorizer } from "../../../src/broker/session/access/ReadAuthorizer.ts"
import type { ClientConnection } from "../../../src/broker/session/ClientConnection.ts"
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
    const subject = subjectOf()
    // Only what the check needs of a connection.
    const connection = {
      mountpoint: "",
      subject,
      services: {
        clientHooks: { subscribing: null },
        rules,
        counters: new Counters(),
        observers: new Observers(),
        groups: { passOn: () => false }
      }
    } as unknown as ClientConnection
    const subscriptions = new CountedSubscriptions({ owner: "", chargeSubscriptions() {}, chargeReaders() {} })
    for (let n = 0; n < 20_000; n++) {
      for (const one of storedSubscription({ ...options, topicFilter: `+/${n}` })) subscriptions.set(one)
    }
    const acl = new ReadAuthorizer(
      connection,
      new Permissions(rules, subject, 0),
      { clientId: "c", subscriptions },
      true
    )
    const topics = new TopicTable({ slots: 16, maximumBytes: 256 })
    const refuses = (topic: string) => {
      const payload = new Uint8Array()
      const message = Message.make({
        topic: topics.of(topic),
        payload,
        qos: 0,
        retain: false,
        publisher: "p",
        properties: null,
        now: 0
      })
      return acl.refuses(message, 0, { topicFilter: "+/1" })
    }
    assert.isFalse(refuses("a/1"))
    for (let n = 2; n < 12; n++) assert.isTrue(refuses(`a/${n}`))
    assert.isAtMost(subscriptions.looked, 10 * 1_100)
  })
})
