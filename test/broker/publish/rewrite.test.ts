// Topic rewrite and subscriptions at connect: their settings, their rules, and a broker that has them.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { parseAclConfig } from "../../../src/access/rules/parseAclConfig.ts"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { formatError } from "../../../src/config/decodeSettings.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { atOnce } from "../../../src/base/otp/inSlices.ts"
import { storedSubject, subjectText } from "../../../src/broker/publish/storedSubject.ts"
import { RewriteRules } from "../../../src/broker/publish/TopicRewriter.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { ackCodeOf, decodeToml, logged, passTime, topicsOf, usingBroker, withTopics } from "./rewriteBroker.ts"

const rule = (filter: string, pattern: string, to: string, action = "all") =>
  `[[rewrite.rules]]\naction = "${action}"\nfilter = '${filter}'\npattern = '${pattern}'\nto = '${to}'\n`

const subscription = (filter: string, more = "") => `[[auto_subscribe.topics]]\nfilter = '${filter}'\n${more}\n`

const oldToNew = rule("old/#", "^old/(.+)$", "new/$1")

const filtersOf = (at: InnerBroker, { clientId }: TestClient) =>
  Array.from(at.session(clientId).subscriptions?.values() ?? [], ({ topicFilter }) => topicFilter)

const unsubscribe = async (client: TestClient, ...unsubscriptions: Array<string>) => {
  client.send({ cmd: "unsubscribe", messageId: 1, unsubscriptions })
  return (await client.receive("unsuback")).granted
}

describe("the settings", () => {
  it.each([
    [rule("a#", "", "b"), "a.toml:3: rewrite.rules.0.filter: expected a topic filter"],
    [rule("$share/g/a", "", "b"), "rewrite.rules.0.filter: expected a topic filter without $share/"],
    [rule("a", "(a", "b"), "a.toml:4: rewrite.rules.0.pattern: the pattern has"],
    [rule("a", "(a)\\1", "b"), "cannot run in linear time"],
    [rule("a", "(a)", "b/$2"), "a.toml:5: rewrite.rules.0.to: $2 is not a group of the pattern, which has 1"],
    [rule("a", "", "b/#"), "expected a topic without wildcards"],
    ["[[rewrite.rules]]\nfilter = 'a'", "rewrite.rules.0.to: missing"],
    [subscription("a/${user}"), "a.toml:2: auto_subscribe.topics.0.filter: ${user} is not a placeholder here"],
    [subscription("$share/g/a", "no_local = true"), "a.toml:3: auto_subscribe.topics.0.no_local"]
  ])("refuse %j", (toml, error) => {
    assert.include(
      Result.match(decodeToml(toml), { onSuccess: () => "", onFailure: (all) => all.map(formatError).join() }),
      error
    )
  })
})

describe("the rewrite rules", () => {
  const { rewrite } = withTopics([
    rule("x/#", "^x/y/(.+)$", "z/y/$1"),
    rule("+/y/#", "", "second"),
    rule("x/#", "^x/(a)?(b.*)$", "y/$1$2$10"),
    rule("me/#", "^me/(.*)", "${username}/%c/${host}/%c3/$1"),
    rule("byte/+", "^byte/(.)", "$1"),
    rule("slow/+", "^slow/(a+)+(a+)+b", "fast"),
    rule("read/+", "", "read/#", "subscribe")
  ].join(""))(defaultSettings)
  const ann = { clientId: "c1", userName: "ann", address: "10.0.0.1" }
  const apply = (topic: string, client = {}) =>
    new RewriteRules(rewrite.rules, "publish").apply(topic, { ...ann, ...client })

  it.each([
    ["x/y/ü$1&\\1", "z/y/ü$1&\\1"],
    ["x/b", "y/b0"],
    ["w/y/1", "second"],
    // The first filter that matches decides, also if none of its patterns does.
    ["x/y", "x/y"],
    ["me/t", "ann/c1/10.0.0.1/%c3/t"],
    ["read/a", "read/a"]
  ])("turn %s into %s", (topic, expected) => assert.strictEqual(apply(topic), expected))

  it("give no topic for a name that would leave its level, half a character, or too much work", () => {
    for (const userName of [undefined, "", "a/b", "+", "#", "$SYS"]) {
      assert.property(apply("me/t", { userName }), "error")
    }
    assert.property(apply("byte/ü"), "error")
    assert.deepStrictEqual(apply(`slow/${"a".repeat(60_000)}`), { error: "the topic is too long for the pattern" })
  })
})

describe.concurrent("a broker with rewrite rules", () => {
  it("rewrites messages, wills, SUBSCRIBE and UNSUBSCRIBE, and keeps the prefix of a shared subscription", () =>
    usingBroker({ change: withTopics(oldToNew + rule("new/#", "", "twice")) }, async (at) => {
      const reader = await at.connect(5)
      for (const filter of ["old/+", "$share/g/old/b/#"]) assert.strictEqual(await reader.subscribe(filter), 0)
      assert.deepStrictEqual(filtersOf(at, reader), ["new/+", "$share/g/new/b/#"])
      const will = { topic: "old/will", payload: Buffer.from("gone"), qos: 0, retain: false } as const
      const source = await at.connect(4, { will })
      await source.publish("old/a", "kept", { qos: 2, retain: true })
      source.drop()
      assert.deepStrictEqual(topicsOf(await reader.receivePublishes(2)), ["new/a", "new/will"])
      assert.deepStrictEqual(await unsubscribe(reader, "old/+", "$share/g/old/b/#", "old/+"), [0, 0, 0x11])
      // An operator names the topic that the broker has.
      assert.strictEqual((await adminCall(at, "DELETE", "/api/v1/retained/new%2Fa")).status, 204)
      assert.isUndefined(at.broker.services.retainer.get("new/a"))
    }))

  it("takes them at a reload, and a subscription from before can still be removed", () =>
    usingBroker({}, async (at) => {
      const [reader, source] = [await at.connect(5), await at.connect(5)]
      for (const filter of ["old/a", "new/b"]) await reader.subscribe(filter)
      await Effect.runPromise(at.broker.reload(withTopics(oldToNew + subscription("news"))(at.broker.currentSettings)))
      await source.publish("old/b")
      await reader.receive("publish", { topic: "new/b" })
      assert.deepStrictEqual(await unsubscribe(reader, "old/a"), [0])
      const newcomer = await at.connect(5)
      await newcomer.ping()
      assert.deepStrictEqual(filtersOf(at, newcomer), ["news"])
    }))

  it("asks the access rules about both topics", () =>
    usingBroker({
      change: withTopics(oldToNew),
      rules: `{deny, all, pubsub, ["old/a", "new/b"]}.\n{allow, all}.`
    }, async (at) => {
      const client = await at.connect(5)
      for (const topic of ["old/a", "old/b"]) {
        assert.deepStrictEqual([await ackCodeOf(client, topic), await client.subscribe(topic)], [0x87, 0x87])
      }
      for (const event of ["message denied", "subscription denied"]) {
        assert.match(logged(at, event), /"old\/b".*acl.config:1, after the rewrite to new\/b/)
      }
    }))

  it("refuses a topic that it cannot rewrite", () =>
    usingBroker(
      { change: withTopics(rule("own", "", "of/${username}") + rule("a/#", "^a/(.*)", "$1")) },
      async (at) => {
        const client = await at.connect(5)
        const results = [await client.subscribe("own")]
        for (const topic of ["own", "a/", "a/$SYS/x"]) results.push(await ackCodeOf(client, topic))
        assert.deepStrictEqual(results, [0x87, 0x90, 0x90, 0x87])
        assert.match(logged(at, "subscription refused for its filter"), /the client has no user name/)
      }
    ))

  it("rewrites into and behind $delayed/, below the mount point", () => {
    const toml = oldToNew + rule("slow/#", "(.*)", "$delayed/600/$1", "publish")
    const mounted = (settings: Settings) => ({
      ...withTopics(toml)(settings),
      listeners: settings.listeners.map((one) => ({ ...one, mountpoint: "m/" }))
    })
    return usingBroker({ change: mounted }, async (at) => {
      const client = await at.connect(5)
      await client.subscribe("#")
      for (const topic of ["slow/a", "$delayed/600/old/a"]) await client.publish(topic)
      assert.deepStrictEqual(topicsOf((await adminCall(at, "GET", "/api/v1/delayed/")).body.delayed), [
        "m/slow/a",
        "m/new/a"
      ])
      passTime(at.broker, 600)
      assert.deepStrictEqual(topicsOf(await client.receivePublishes(2)), ["slow/a", "new/a"])
    })
  })

  it("rewrites all filters of a large SUBSCRIBE", () =>
    usingBroker({ change: withTopics(oldToNew) }, async (at) => {
      const client = await at.connect(5)
      const numbers = Array.from({ length: 700 }, (_, number) => number)
      client.send({
        cmd: "subscribe",
        messageId: 1,
        subscriptions: numbers.map((n) => ({ topic: `old/${n}`, qos: 0 }))
      })
      assert.lengthOf((await client.receive("suback")).granted, numbers.length)
      assert.deepStrictEqual(filtersOf(at, client), numbers.map((n) => `new/${n}`))
    }))
})

it("a stored will keeps what the rules of its client's token say about its real topic", () => {
  const { rules } = atOnce(parseAclConfig("token", `{deny, all, publish, ["secret"]}.\n{allow, all}.`))
  const will = { topic: "$delayed/5/secret", qos: 0, retain: false, aclTopics: ["secret"] } as const
  const { subject } = storedSubject(subjectText({ ...nobodyKnown("c"), rules }, "", will), "c")
  assert.strictEqual(subject.rules?.rules[0]?.effect, "deny")
})

describe.concurrent("subscriptions at connect", () => {
  it.each([3, 4, 5] as const)(
    "hold before the first packet of a client of protocol %i, which gets no SUBACK",
    (version) =>
      usingBroker({ change: withTopics(subscription("to/${clientid}/#", "qos = 1")) }, async (at) => {
        await (await at.connect(5)).publish("to/lamp/state", "on", { qos: 2, retain: true })
        const lamp = await at.open(version)
        lamp.sendConnect({ clientId: "lamp" })
        lamp.send({ cmd: "publish", topic: "to/lamp/echo", payload: "", qos: 0, dup: false, retain: false })
        await lamp.receive("connack")
        const got = await lamp.receivePublishes(2)
        assert.sameMembers(got.map(({ qos, topic }) => `${topic} ${qos}`), ["to/lamp/state 1", "to/lamp/echo 0"])
      })
  )

  it("are rewritten and checked, and leave out a filter for which the client has no fitting name", () =>
    usingBroker({
      change: withTopics(oldToNew + ["old/%c", "user/%u", "secret", "all"].map((one) => subscription(one)).join("")),
      rules: `{deny, all, subscribe, ["secret"]}.\n{allow, all}.`
    }, async (at) => {
      const [plain, greedy] = [await at.connect(5, { clientId: "a" }), await at.connect(5, { clientId: "#" })]
      for (const client of [plain, greedy]) await client.ping()
      assert.deepStrictEqual([filtersOf(at, plain), filtersOf(at, greedy)], [["new/a", "all"], ["all"]])
      assert.match(logged(at, "subscription refused for its filter"), /no user name[^]*client id has/)
    }))

  it("follow the settings after a restart, but leave the client's own ones alone", () => {
    const withQos = (qos: number) =>
      withTopics(subscription("own", `qos = ${qos}`) + subscription("given", `qos = ${qos}`))
    return usingBroker({ change: withQos(0) }, async (first) => {
      await (await first.connect(4, { clientId: "valve", clean: false })).subscribe("own", 1)
      await first.end()
      const second = await startInnerBroker(() => withQos(2)(first.broker.services.settings))
      try {
        const [valve, source] = [await second.connect(4, { clientId: "valve", clean: false }), await second.connect(4)]
        await unsubscribe(source, "own", "given")
        await valve.ping()
        for (const [topic, qos] of [["own", 1], ["given", 2]] as const) {
          await source.publish(topic, "", { qos: 2 })
          await valve.receive("publish", { topic, qos })
        }
      } finally {
        await second.stop()
      }
    })
  })

  it("can be limited to users and zones", () => {
    const toml = subscription("ann", 'users = ["ann"]') + subscription("field", 'zones = ["field"]') +
      subscription("office", 'zones = ["office"]')
    assert.isTrue(Result.isFailure(decodeToml(toml)))
    const { auto_subscribe, zones } = Result.getOrThrow(decodeToml(`${toml}[zones.field]\n[zones.office]`))
    const change = (settings: Settings) => {
      const listeners = settings.listeners.map((one) => ({ ...one, zone: "field" }))
      return { ...settings, auto_subscribe, listeners, zones }
    }
    return usingBroker({ change }, async (at) => {
      for (
        const [options, filters] of [[{ username: "ann" }, "ann,field"], [{ username: "bob" }, "field"], [
          {},
          "field"
        ]] as const
      ) {
        const client = await at.connect(5, options)
        await client.ping()
        assert.strictEqual(filtersOf(at, client).join(), filters)
      }
    })
  })

  it("keep messages for a session whose client is away", () =>
    usingBroker({ change: withTopics(subscription("to/%c", "qos = 1")) }, async (at) => {
      await (await at.connect(4, { clientId: "meter", clean: false })).disconnect()
      await (await at.connect(5)).publish("to/meter", "read", { qos: 1 })
      const back = await at.connect(4, { clientId: "meter", clean: false })
      await back.receive("publish", { payload: "read" })
      await back.expectNothing()
    }))
})
