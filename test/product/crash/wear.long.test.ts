// Counts what a home with default settings asks of its disk: 60 retained topics, a tenth of the messages with QoS 1,
// and a hub with a persistent session. The messages come without pauses. quietStore.deno-release.test.ts covers the timers.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import { canRecord, missingRecorder, RecordedDisk } from "./RecordedDisk.ts"

const ext4 = 0xef53

it.runIf(canRecord)(
  "a home syncs about once for each acknowledged message, and writes about one page",
  async ({ skip }) => {
    if (missingRecorder !== undefined) skip(missingRecorder)
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-wear-"))
    const [data, port] = [path.join(folder, "data"), await freePort()]
    const disk = new RecordedDisk(data, folder)
    disk.begin()
    const flags = ["--host", "127.0.0.1", "--port", `${port}`, "--data", data, "--set", "listeners.ws.enabled=false"]
    const broker = new EmqttdProcess(flags, { environment: disk.environment })
    onTestFinished(async () => {
      broker.kill()
      await broker.ended
      fs.rmSync(folder, { recursive: true })
    })
    await broker.told(/listening/)
    const connect = async (clientId: string, sessionExpiryInterval: number) => {
      const client = await TestClient.open(port, 5)
      onTestFinished(() => client.drop())
      return client.connect({ clientId, clean: false, keepalive: 0, properties: { sessionExpiryInterval } })
    }
    const [hub, device] = [await connect("hub", 3_600), await connect("device", 0)]
    await hub.subscribe("home/#", 1)
    const live = async (messages: number) => {
      for (let sent = 0; sent < messages; sent++) {
        const qos = sent % 10 === 9 ? 1 : 0
        await device.publish(`home/${sent % 60}`, `${sent}`.padEnd(80), { qos, retain: true })
        const packet = await hub.receive("publish")
        if (qos === 1) await hub.acknowledge(packet)
      }
    }
    await live(300)
    // In a pause of 100 ms, a new store grows its file by room for several rounds. A busy machine can pause in any round.
    const rounds = []
    while (rounds.length < 3) {
      const first = disk.steps
      await live(1_000)
      rounds.push(disk.totalsSince(first))
    }
    const [{ bytes, fdatasyncs, fsyncs }] = rounds.toSorted((one, other) => one.bytes - other.bytes)
    expect(fsyncs + fdatasyncs).toBeGreaterThanOrEqual(100)
    expect(fsyncs + fdatasyncs).toBeLessThan(150)
    if (fs.statfsSync(data).type === ext4) expect(fdatasyncs).toBeGreaterThanOrEqual(100)
    expect(bytes).toBeLessThan(100 * 8_000)
  }
)
