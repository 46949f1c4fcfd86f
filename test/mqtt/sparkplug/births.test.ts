// Who pays for the births of Sparkplug B, and which births a broker knows after a restart.
import { describe, expect, it, onTestFinished } from "vitest"
import { Shares } from "../../../src/base/std/Shares.ts"
import { Tally } from "../../../src/metrics/ledger/Tally.ts"
import { certificateOf } from "../../../src/mqtt/sparkplug/sparkplugTopic.ts"
import { Births } from "../../../src/broker/publish/Births.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { boilerBirth, boilerData, boilerTopic, compressed, encodedFields } from "./eclipse.ts"

const birthsWithin = (maxBytes: number) => {
  const tally = new Tally()
  const forgotten: Array<string> = []
  const onForgotten = (topic: string) => void forgotten.push(topic)
  return { tally, forgotten, births: new Births({ maxBytes: () => maxBytes, tally, onForgotten, onUnreadable() {} }) }
}

describe("the memory for births", () => {
  it("keeps those in use longest", () => {
    const { births, forgotten, tally } = birthsWithin(4_000)
    births.remember("used", boilerBirth(), 1)
    for (let number = 0; number < 50; number++) {
      births.remember(`other ${number}`, boilerBirth(), 2)
      expect(births.of("used").names.all).toHaveLength(3)
      expect(tally.total).toBeLessThanOrEqual(4_000)
    }
    expect([forgotten[0], births.of("other 0")]).toEqual(["other 0", undefined])
  })

  it.each([
    ["another owner with many client ids", (number: number) => ({ owner: "user eve", publisher: `${number}` })],
    ["another publisher of the same owner", () => ({ owner: "user plant", publisher: "eve" })]
  ])("is not taken by %s", (_, payerOf) => {
    const { births, forgotten } = birthsWithin(20_000)
    for (const topic of ["a", "b"]) births.remember(topic, boilerBirth(), 1, { owner: "user plant", publisher: "edge" })
    for (let number = 0; number < 100; number++) births.remember(`eve ${number}`, boilerBirth(), 2, payerOf(number))
    expect(forgotten.length).toBeGreaterThan(70)
    expect([births.of("a")?.at, births.of("b")?.at]).toEqual([1, 1])
  })

  it("charges about the size of a birth to its last owner, until it is forgotten", () => {
    const { births, tally } = birthsWithin(100_000)
    const metrics = Array.from({ length: 500 }, (_, alias) => ({ name: `m${alias}`, alias, datatype: 3 }))
    const birth = encodedFields({ metrics: [{ name: "long".repeat(2_000), templateValue: { metrics } }] })
    for (const owner of ["user a", "user b"] as const) births.remember("t", birth, 1, { owner, publisher: "p" })
    births.of("t")
    expect([...tally.byOwner.keys()]).toEqual(["user b"])
    expect(tally.total / birth.length).toSatisfy((factor: number) => factor > 1 && factor < 3)
    births.remember("t", Buffer.alloc(100_000), 2)
    expect([births.of("t"), tally.total, tally.byOwner.size]).toEqual([undefined, 0, 0])
  })

  it("finds the largest holder after each change (seed 7)", () => {
    let seed = 7
    const random = (below: number) => ((seed = Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 8) % below
    const root = new Shares()
    const held = Array<number>(40).fill(0)
    for (let step = 0; step < 2_000; step++) {
      const at = step % 3 === 0 ? held.indexOf(Math.max(...held)) : random(held.length)
      const bytes = random(3) === 0 ? 0 : random(1_000)
      root.child(`${at}`).add(bytes - held[at])
      held[at] = bytes
      expect(root.largest.amount).toBe(Math.max(...held))
    }
  })
})

it("after a restart, message rules use the retained copy of the last birth, and no other", async () => {
  const first = await startInnerBroker(fromToml(`
sparkplug.retain_births = true
retain.max_payload = "1KiB"
[message_rules.offset]
sql = 'FOREACH spb_metrics(payload) AS m DO m.value AS value INCASE m.alias = 1 FROM "spBv1.0/+/DDATA/#"'
publish_topic = "offset"
template = "\${value}"`))
  onTestFinished(first.stop)
  const [birth, data] = [boilerTopic("DBIRTH"), boilerTopic("DDATA")]
  const edge = await first.connect(4)
  await edge.publish(birth, compressed(boilerBirth()), { qos: 1 })
  await edge.publish(`${birth}-outdated`, boilerBirth(), { qos: 1 })
  await edge.publish(`${birth}-outdated`, encodedFields({ metrics: [{ name: "n".repeat(2_000) }] }), { qos: 1 })
  await edge.publish(certificateOf(`${birth}-forged`), boilerBirth(), { qos: 1, retain: true })
  expect([...first.broker.services.ledger.held.birth_bytes.byOwner.keys()]).toEqual(["address 127.0.0.1"])
  await first.end()

  const second = await startInnerBroker(() => first.broker.services.settings)
  onTestFinished(second.stop)
  const [gateway, reader] = [await second.connect(4), await second.connect(4)]
  await reader.subscribe("offset")
  const offsetOn = async (topic: string) => {
    await gateway.publish(topic, boilerData())
    return String((await reader.receive("publish")).payload)
  }
  expect(await offsetOn(data)).toBe("-5")
  expect([...second.broker.services.ledger.held.birth_bytes.byOwner.keys()]).toEqual(["address 127.0.0.1"])
  for (const other of ["outdated", "forged"]) expect(await offsetOn(`${data}-${other}`)).toBe(`{"untyped":4294967291}`)
  await eventually("the log says why", () => second.lines.some((line) => /cannot be decoded.*known type/.test(line)))
  await gateway.publish(birth, encodedFields({ metrics: [{ name: "Count", alias: 1, datatype: 7 }] }))
  expect(await offsetOn(data)).toBe("4294967291")
})
