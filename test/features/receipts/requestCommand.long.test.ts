// `emqttd request`, beside mosquitto_rr.
import { assert, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { emqttd, run } from "../../cli/client/clientProgram.ts"
import { needs } from "../../support/applicable.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"

const start = async () => {
  const node = await startInnerBroker()
  onTestFinished(node.stop)
  const device = await node.connect(5)
  await device.subscribe("cmd", 1)
  const request = (words: string, program = emqttd("request")) =>
    run(program, ["-h", "127.0.0.1", "-p", node.broker.addresses[0]!.port, ...words.split(" ")])
  return { device, request }
}

it("prints the same as mosquitto_rr", needs("mosquitto_rr"), async () => {
  const { device, request } = await start()
  for (const more of ["-v", "-V 311 -N", "-F %t:%x"]) {
    const ends = []
    for (const program of [emqttd("request"), { command: "mosquitto_rr", args: [] }]) {
      const ended = request(`-t cmd -m x -e stat ${more}`, program)
      await device.receive("publish", { payload: "x" })
      await device.publish("stat", Buffer.from([0x61, 0xff]))
      ends.push(await ended)
    }
    assert.deepStrictEqual(ends[0], ends[1])
  }
})

it("uses Response Topic and Correlation Data, and gives the request an expiry", async () => {
  const { device, request } = await start()
  const ended = request("-t cmd -m x -W 600")
  const { correlationData, messageExpiryInterval, responseTopic } = (await device.receive("publish")).properties!
  assert.closeTo(messageExpiryInterval!, 570, 30)
  await device.publish(responseTopic!, "wrong", { properties: { correlationData: Buffer.from("other") } })
  await device.publish(responseTopic!, "right", { properties: { correlationData } })
  assert.deepStrictEqual(await ended, { code: 0, stdout: "right\n", stderr: "" })
})

it("skips a retained message, its own request and another id with MQTT 3", async () => {
  const { device, request } = await start()
  await device.subscribe("cmd", 0, { nl: true, rh: 2 })
  await device.publish("cmd", `{"id":9007199254740993,"old":1}`, { retain: true })
  const ended = request(`-V 311 -t cmd -e cmd --match-field id -m {"id":9007199254740993}`)
  await device.receive("publish")
  for (const last of [2, 3]) await device.publish("cmd", `{"id":900719925474099${last},"ok":1}`)
  assert.strictEqual((await ended).stdout, `{"id":9007199254740993,"ok":1}\n`)
})

it("listens on a filter", async () => {
  const { device, request } = await start()
  await device.subscribe("cmd", 0)
  const ended = request("-t cmd -e cmd/# -m set -v")
  assert.isUndefined((await device.receive("publish")).properties.responseTopic)
  await device.publish("cmd/rejected", "no")
  assert.strictEqual((await ended).stdout, "cmd/rejected no\n")
})

it("says how far the request got", async () => {
  const { request } = await start()
  const [nobody, unacknowledged, denied] = await Promise.all([
    request("-t nobody -n -q 1 -W 3"),
    request("-t cmd -n -q 1 -W 5 --receipt outcomes"),
    request("-t $SYS/cmd -e stat -n -q 1")
  ])
  assert.deepStrictEqual([nobody.code, unacknowledged.code, denied.code], [27, 27, 0x87])
  assert.include(nobody.stderr, "nobody is subscribed")
  assert.match(unacknowledged.stderr, /has accepted the request; receipt r-\w+: 1 in flight/)
})
