// The suggestion for a topic filter that matches nothing.
import { assert, it } from "@effect/vitest"
import { nearMiss } from "../../src/manage/topicTree/nearMiss.ts"
import { atOnce } from "../../src/base/otp/inSlices.ts"
import { adminCall } from "../support/adminCall.ts"
import { startInnerBrokerWithoutStore } from "../support/innerBroker.ts"

it("suggests a filter that differs by a slip, and none for another device or a filter that matches", async (context) => {
  const broker = await startInnerBrokerWithoutStore()
  context.onTestFinished(broker.stop)
  const client = await broker.connect(5)
  for (const topic of ["zigbee2mqtt/office", "home/hall/lamp", "/old/meter", "plug1/set"]) {
    await client.publish(topic, "1", { qos: 1 })
  }
  const check = async (filter: string) =>
    (await adminCall(broker, "GET", `/api/v1/topics/near-miss?filter=${encodeURIComponent(filter)}`)).body
  const suggestions = {
    "Zigbee2mqtt/+": "zigbee2mqtt/+",
    "HOME/Hall/#": "home/hall/#",
    "/home/hall/lamp": "home/hall/lamp",
    "/Home/hall/lamp/": "home/hall/lamp",
    "old/#": "/old/#",
    "home/lamp": "home/+/lamp",
    "zigbee2mqtt": "zigbee2mqtt/#",
    "Home/+/lmap": "home/+/lamp",
    "$share/g/zigbe2mqtt/#": "$share/g/zigbee2mqtt/#",
    "plug2/set": null,
    "plug1/get": null,
    "garden/#": null
  }
  for (const [filter, suggestion] of Object.entries(suggestions)) {
    assert.deepStrictEqual(await check(filter), { matches_nothing: true, suggestion }, filter)
  }
  for (const filter of ["#", "home/#", "home/hall/lamp/#", "+/office", "$s/earliest/Home/#", "a/#/b", ""]) {
    assert.deepStrictEqual(await check(filter), { matches_nothing: false, suggestion: null }, filter)
  }
})

it("gives up in a tree without end, and does not claim that nothing matches", () => {
  function* childrenOf() {
    for (let n = 1;; n++) yield n
  }
  const known = { root: 0, childrenOf, childAt: () => undefined, levelOf: String, isTopic: () => false }
  assert.deepStrictEqual(atOnce(nearMiss("+/a", known)), { matches_nothing: false, suggestion: null })
  assert.deepStrictEqual(atOnce(nearMiss("name/a", known)), { matches_nothing: true, suggestion: null })
})
