// Deadlines of a running broker follow a clock of its own. The system's clock may be set, and the process may stand still.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { afterEach, assert, describe, it, vi } from "vitest"
import { EmqttdProcess } from "../cli/EmqttdProcess.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { TestClient } from "../support/TestClient.ts"

const hour = 3_600_000

let broker: DurableBroker
afterEach(async () => {
  vi.restoreAllMocks()
  await broker?.stop()
})

/** Sets the system's clock; the broker has ticked since when it returns. */
const setClock = async (ahead: number): Promise<void> => {
  vi.restoreAllMocks()
  const { now } = Date
  vi.spyOn(Date, "now").mockImplementation(() => now() + ahead)
  const { scheduler, wheel } = broker.broker.services
  for (let tick = 0; tick < 2; tick++) {
    await new Promise<void>((resolve) => void wheel.schedule(scheduler.refresh() + 100, { onTimer: resolve }))
  }
}

const will = (clientId: string) =>
  ({ topic: `wills/${clientId}`, payload: Buffer.from("gone"), qos: 1, retain: false }) as const

describe("the system's clock is set", () => {
  it("forward: clients stay, and sessions with their messages outlive a restart", async () => {
    broker = await new DurableBroker().start()
    const asleep = await broker.durable(5, "asleep")
    await asleep.subscribe("x", 1)
    await asleep.disconnect()
    const there = await broker.connect(5, { clientId: "there", keepalive: 60, will: will("there") })
    await there.publish("x", "1", { qos: 1, messageId: 1 })
    await setClock(3 * hour)
    await there.ping()
    await there.publish("x", "2", { qos: 1, messageId: 2 })
    assert.strictEqual(broker.broker.counters.wills_published_total, 0)
    assert.strictEqual(broker.broker.sessions.get("asleep")?.pending, 2)

    // The next start finds the clock as it was set, and the one after that finds it set back.
    for (const ahead of [3 * hour, 0]) {
      await broker.restart()
      assert.strictEqual(broker.broker.sessions.get("asleep")?.pending, 2)
      await setClock(ahead)
      assert.strictEqual(broker.broker.sessions.get("asleep")?.pending, 2)
    }
    const awake = await broker.durable(5, "asleep")
    assert.isTrue(awake.connack.sessionPresent)
  })

  it.each([3 * hour, -240 * hour, -400_000 * hour])(
    "by %i ms just before a stop: the next starts end no session",
    async (step) => {
      broker = await new DurableBroker().start()
      await (await broker.durable(5, "asleep")).disconnect()
      await broker.restart()
      const { now } = Date
      for (const error of [step, step, 0]) {
        vi.spyOn(Date, "now").mockImplementation(() => now() + error)
        await broker.restart()
        assert.isDefined(broker.broker.sessions.get("asleep"))
      }
    }
  )

  it("back: [MQTT-3.1.2-24] a silent client is still noticed", async () => {
    broker = await new DurableBroker().start()
    const silent = await broker.connect(4, { clientId: "silent", keepalive: 1 })
    await setClock(-3 * hour)
    await silent.expectClosed()
  })
})

it("a process that stood still reads its sockets before it decides who is silent", async () => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-still-"))
  const node = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0", "--data", "node"], { cwd: directory })
  try {
    await node.told(/is ready/)
    const port = Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/.exec(node.stderr)?.[1])
    const [awake, silent] = [await TestClient.open(port, 4), await TestClient.open(port, 4)]
    await awake.connect({ clientId: "awake", keepalive: 2 })
    await silent.connect({ clientId: "silent", keepalive: 2 })
    node.signal("SIGSTOP")
    awake.send({ cmd: "pingreq" })
    await new Promise((resolve) => setTimeout(resolve, 3_500))
    node.signal("SIGCONT")
    await awake.receive("pingresp")
    await awake.ping()
    await silent.expectClosed()
    assert.notInclude(node.stderr, "overload")
  } finally {
    node.kill()
    fs.rmSync(directory, { recursive: true, force: true })
  }
})

describe("after a crash of the broker", () => {
  it("[MQTT-3.1.2-8] the will of a client that does not return is published, with clean session too", async () => {
    broker = await new DurableBroker().start()
    const watch = await broker.durable(5, "watch")
    await watch.subscribe("wills/+", 1)
    for (const clientId of ["lost", "back", "left"]) {
      await broker.connect(4, { clientId, clean: true, will: will(clientId) })
    }
    const left = await broker.connect(4, { clientId: "left", clean: true, will: will("left") })
    await watch.acknowledge(await watch.receive("publish", { topic: "wills/left" }))
    await left.disconnect()
    // A batch of the store that was begun after all this is committed after it.
    await watch.subscribe("later", 1)
    await broker.crash()
    await broker.connect(4, { clientId: "back", clean: true })
    const again = await broker.durable(5, "watch")
    await again.acknowledge(await again.receive("publish", { topic: "wills/lost" }))
    assert.strictEqual(broker.broker.counters.wills_published_total, 1)
    // It is published once.
    await again.subscribe("still later", 1)
    await broker.crash()
    assert.isUndefined(broker.broker.sessions.get("lost"))
  })
})
