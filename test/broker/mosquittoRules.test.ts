// Mosquitto's acl_file has the effect that it has there: a subscription may be wider than what the client may read, and brings what it may.
import { afterAll, afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import type { TestClient } from "../support/TestClient.ts"

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-mosquitto-"))
const file = path.join(directory, "acl")
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

let broker: InnerBroker
afterEach(() => broker.stop())

const rules = `user ann
topic readwrite owntracks/ann/#
topic read owntracks/bob/phone
topic deny owntracks/ann/secret
user bob
topic readwrite owntracks/bob/#
user eve
topic readwrite owntracks/eve/#
user admin
topic readwrite #
`

type Settings = InnerBroker["broker"]["services"]["settings"]

const start = async (change: Partial<Settings["authorization"]> = {}, shared: Partial<Settings["shared"]> = {}) => {
  fs.writeFileSync(file, rules)
  broker = await startInnerBroker((settings) => ({
    ...settings,
    shared: { ...settings.shared, ...shared },
    authorization: { ...settings.authorization, sources: [{ type: "mosquitto", path: file }], ...change }
  }))
}

const topics = [
  "owntracks/ann/phone",
  "owntracks/ann/secret",
  "owntracks/bob/phone",
  "owntracks/bob/watch",
  "owntracks/eve/phone"
]
const readable = ["owntracks/ann/phone", "owntracks/bob/phone"]

const publishAll = async (options: { readonly retain?: boolean } = {}) => {
  const admin = await broker.connect(5, { username: "admin" })
  for (const topic of topics) await admin.publish(topic, "here", { qos: 1, ...options })
}

/** Topics of what it gets until its next PINGRESP. */
const received = async (client: TestClient): Promise<ReadonlyArray<string>> => {
  const found: Array<string> = []
  client.send("c0 00")
  for (let packet = await client.next(); packet.cmd !== "pingresp"; packet = await client.next()) {
    if (packet.cmd !== "publish") continue
    found.push(packet.topic)
    if (packet.qos === 1) client.send({ cmd: "puback", messageId: packet.messageId ?? 0 })
  }
  return found.toSorted()
}

describe("a subscription that is wider than Mosquitto's acl_file lets the client read", () => {
  it.each([4, 5] as const)("MQTT level %i: is granted, and brings what the client may read", async (version) => {
    await start()
    const ann = await broker.connect(version, { username: "ann" })
    assert.strictEqual(await ann.subscribe("owntracks/+/+", 1), 1)
    await publishAll()
    assert.deepStrictEqual(await received(ann), readable)
    // One topic that may not be read would bring nothing.
    assert.isAtLeast(await ann.subscribe("owntracks/eve/phone"), 0x80)
  })

  it("retained messages too, and after the session was resumed", async () => {
    await start()
    await publishAll({ retain: true })
    const options = { clientId: "a", username: "ann", clean: false, properties: { sessionExpiryInterval: 60 } }
    const ann = await broker.connect(5, options)
    await ann.subscribe("owntracks/#", 1)
    assert.deepStrictEqual(await received(ann), readable)
    await ann.disconnect()
    await publishAll()
    const again = await broker.connect(5, options)
    assert.isTrue(again.connack.sessionPresent)
    assert.deepStrictEqual(await received(again), readable)
    await publishAll()
    assert.deepStrictEqual(await received(again), readable)
  })

  it("shared: a message goes to a member that may read it", async () => {
    await start()
    const members = [
      await broker.connect(5, { username: "ann" }),
      await broker.connect(5, { username: "eve" }),
      await broker.connect(5, { username: "bob" })
    ]
    for (const member of members) assert.strictEqual(await member.subscribe("$share/g/owntracks/#", 1), 1)
    for (let round = 0; round < 3; round++) await publishAll()
    const got: Array<ReadonlyArray<string>> = []
    // A message may have gone from one to the other meanwhile.
    for (const member of [...members, ...members, ...members]) got.push(await received(member))
    const [ann, eve, bob] = [0, 1, 2].map((n) => [got[n], got[n + 3], got[n + 6]].flat())
    assert.isTrue(ann?.every((topic) => topic !== undefined && readable.includes(topic)))
    assert.deepStrictEqual([...new Set(eve)], ["owntracks/eve/phone"])
    assert.isTrue(bob?.every((topic) => topic?.startsWith("owntracks/bob/")))
    const all = [ann, eve, bob].flat()
    for (const topic of topics) {
      assert.lengthOf(all.filter((one) => one === topic), topic === "owntracks/ann/secret" ? 0 : 3, topic)
    }
  })

  it.each(["round_robin", "hash_topic"] as const)(
    "shared, %s: members that may not read a message take it from nobody, whether the others are there or away",
    async (strategy) => {
      await start({}, { strategy })
      const options = { clientId: "b", username: "bob", clean: false, properties: { sessionExpiryInterval: 60 } }
      const filter = "$share/g/owntracks/#"
      const bob = await broker.connect(5, options)
      for (const clientId of ["e1", "e2", "e3"]) {
        const eve = await broker.connect(5, { username: "eve", clientId })
        assert.strictEqual(await eve.subscribe(filter, 1), 1)
      }
      assert.strictEqual(await bob.subscribe(filter, 1), 1)
      await publishAll()
      const own = ["owntracks/bob/phone", "owntracks/bob/watch"]
      const got: Array<string> = []
      while (got.length < own.length) got.push(...await received(bob))
      assert.deepStrictEqual(got.toSorted(), own)
      await bob.disconnect()
      await publishAll()
      const again = await broker.connect(5, options)
      const kept: Array<string> = []
      while (kept.length < own.length) kept.push(...await received(again))
      assert.deepStrictEqual(kept.toSorted(), own)
    }
  )

  it("shared: waiting messages go to the returning member that may read them", async () => {
    await start()
    const connect = (username: string) =>
      broker.connect(5, { clientId: username, username, clean: false, properties: { sessionExpiryInterval: 60 } })
    for (const username of ["bob", "ann", "eve"]) {
      const member = await connect(username)
      await member.subscribe("$share/g/owntracks/#", 1)
      await member.disconnect()
    }
    await publishAll()
    for (const own of [["eve/phone"], ["bob/phone", "bob/watch"], ["ann/phone"]]) {
      const member = await connect(own[0].slice(0, 3))
      const got: Array<string> = []
      while (got.length < own.length) got.push(...await received(member))
      assert.deepStrictEqual(got, own.map((topic) => `owntracks/${topic}`))
    }
  })

  it("follows a reload, in both directions", async () => {
    await start()
    const ann = await broker.connect(5, { username: "ann" })
    await ann.subscribe("owntracks/+/+", 1)
    fs.writeFileSync(file, `${rules}user ann\ntopic read owntracks/eve/phone\n`)
    await Effect.runPromise(broker.broker.reloadRules())
    await publishAll()
    assert.deepStrictEqual(await received(ann), [...readable, "owntracks/eve/phone"])
    fs.writeFileSync(file, rules)
    await Effect.runPromise(broker.broker.reloadRules())
    await publishAll()
    assert.deepStrictEqual(await received(ann), readable)
  })

  it("other formats keep their strict check, and their clients have no check of messages", async () => {
    const toml = path.join(directory, "rules.toml")
    fs.writeFileSync(toml, `[[rules]]\neffect = "allow"\ntopics = ["owntracks/%u/#"]\n[[rules]]\neffect = "deny"\n`)
    await start({ sources: [{ type: "toml", path: toml }, { type: "mosquitto", path: file }] })
    const ann = await broker.connect(5, { username: "ann", clientId: "a" })
    assert.isAtLeast(await ann.subscribe("owntracks/+/+", 1), 0x80)
    assert.strictEqual(await ann.subscribe("owntracks/ann/+", 1), 1)
    assert.isNull(broker.session("a").outgoing.acl)
  })
})
