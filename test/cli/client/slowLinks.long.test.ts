// `pub`, `sub` and `request` with a broker that is slow or silent.
import { assert, describe, it } from "@effect/vitest"
import { once } from "node:events"
import { createServer, type Socket } from "node:net"
import { useBroker } from "../../support/broker.ts"
import { Relay } from "../../support/Relay.ts"
import { emqttd, start } from "./clientProgram.ts"

const broker = useBroker()

describe.concurrent("-W", () => {
  const accept = (socket: Socket) => socket.once("data", () => socket.write(Buffer.of(0x20, 2, 0, 0)))
  /** It ignores DISCONNECT, and is never silent. */
  const sendForEver = (socket: Socket) =>
    socket.once("data", () => {
      socket.write(Buffer.of(0x20, 2, 0, 0, 0x30, 0xff, 0xff, 0x7f))
      const timer = setInterval(() => socket.write("x"), 50)
      socket.on("close", () => clearInterval(timer))
    })
  const brokers = { "sends no CONNACK": () => {}, "sends no SUBACK": accept, "never closes": sendForEver }

  for (const [tool, ...more] of [["sub"], ["request", "-m", "x", "-e", "reply"]] as const) {
    it.for(Object.entries(brokers))(`ends ${tool} if the broker %s`, async ([, serve], { onTestFinished }) => {
      const server = createServer({ allowHalfOpen: true }, (socket) => serve(socket.on("error", () => {})))
      await once(server.listen(0, "127.0.0.1"), "listening")
      onTestFinished(() => void server.close())
      const at = ["-h", "127.0.0.1", "-p", server.address().port, "-u", "ann", "-V", "311"]
      const { code, stderr } = await start(emqttd(tool), [...at, "-t", "a", "-W", 1, ...more]).ended
      assert.strictEqual(code, 27, stderr)
    })
  }
})

describe.concurrent("over a slow link", () => {
  /** The transfer takes longer than the 30 s for which the client waits for a response. */
  const payload = Buffer.alloc(560_000, "x")
  const slowLink = () => Relay.start(broker.port, { bytesPerSecond: 16_000 })

  it.for([0, 1])("pub uploads a large message with QoS %i", async (qos, { onTestFinished }) => {
    const [relay, topic, watcher] = [await slowLink(), broker.topic(), await broker.connect(5)]
    onTestFinished(() => relay.close())
    await watcher.subscribe(topic)
    const args = ["-h", "127.0.0.1", "-p", relay.port, "-t", topic, "-q", qos, "-s"]
    const { code, stderr } = await start(emqttd("pub"), args, payload).ended
    assert.deepStrictEqual([code, stderr], [0, ""])
    assert.strictEqual((await watcher.receive("publish")).payload.length, payload.length)
  })

  it("sub downloads a large message, while its PINGRESP waits behind it", async ({ onTestFinished }) => {
    const [relay, topic] = [await slowLink(), broker.topic()]
    onTestFinished(() => relay.close())
    await (await broker.connect(5)).publish(topic, payload, { retain: true, qos: 1 })
    const args = ["-h", "127.0.0.1", "-p", relay.port, "-t", topic, "-C", 1, "-N", "-k", 30]
    const { code, stdout } = await start(emqttd("sub"), args).ended
    assert.deepStrictEqual([code, stdout.length, relay.connections], [0, payload.length, 1])
  })

  it("sub notices a silent cut, although it keeps sending pings", async ({ onTestFinished }) => {
    const relay = await Relay.start(broker.port)
    const run = start(emqttd("sub"), ["-h", "127.0.0.1", "-p", relay.port, "-t", "a", "-k", 5, "-d"])
    onTestFinished(() => void (run.child.kill(), relay.close()))
    await run.said("received SUBACK")
    relay.cut()
    await run.said("the broker does not respond")
    assert.isAtLeast(relay.connections, 1)
  })
})
