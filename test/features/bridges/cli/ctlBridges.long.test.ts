// `emqttd ctl bridges` against a broker process with a bridge to another broker of this test.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import type { BridgesList, ListedBridge } from "../../../../src/features/bridges/api.ts"
import { eventually } from "../../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { WorkerNode } from "../../../cli/WorkerNode.ts"

let directory = ""
let broker: EmqttdProcess | undefined
let remote: InnerBroker | undefined
beforeAll(async () => {
  remote = await startInnerBroker()
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-ctl-bridges-"))
  const settings = `
[bridges.cloud]
addresses = ["mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}"]
[[bridges.cloud.topics]]
filter = "sensors/#"
`
  fs.writeFileSync(path.join(directory, "emqttd.toml"), settings)
  broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0"], { cwd: directory })
  await broker.told(/is ready/)
})
afterAll(async () => {
  broker?.kill()
  await remote?.stop()
  fs.rmSync(directory, { recursive: true, force: true })
})

const ctl = async (...args: ReadonlyArray<string>) => {
  const { code, stderr, stdout } = await run(["ctl", ...args], { cwd: directory })
  return { code, stderr, stdout }
}

const ask = (...args: ReadonlyArray<string>) => runInProcess(["ctl", ...args, "--data", path.join(directory, "data")])

const shown = async (): Promise<ListedBridge> => JSON.parse((await ask("bridges", "show", "cloud", "--json")).stdout)

describe("emqttd ctl bridges", () => {
  it("list and show say in words how the bridge is", async () => {
    await eventually("the bridge is connected", async () => (await shown()).state === "connected")
    const list = await ctl("bridges", "list")
    assert.strictEqual(list.code, 0, list.stderr)
    assert.match(list.stdout, /^cloud +mqtt:\/\/127\.0\.0\.1:\d+ +0 +0 +0 +- +0 +\S+Z +connected$/m)
    const { stdout } = await ctl("bridges", "show", "cloud")
    assert.match(stdout, /^client id +emqttd-[\da-f]{8}-cloud, MQTT 5$/m)
    assert.match(stdout, /^waiting +none$/m)
  })

  it("stop keeps messages, and start sends them", async () => {
    const reader = await remote?.connect(5)
    await reader?.subscribe("sensors/#", 1)
    const stopped = await ctl("bridges", "stop", "cloud")
    assert.deepStrictEqual([stopped.code, stopped.stdout], [0, "stopped: cloud\n"], stopped.stderr)
    await eventually("the bridge is stopped", async () => (await shown()).state === "stopped")
    assert.strictEqual((await ask("publish", "sensors/a", "later", "--qos", "1")).code, 0)
    await eventually("a message waits", async () => (await shown()).queued_messages === 1)
    const { stdout } = await ctl("bridges", "show", "cloud")
    assert.match(stdout, /^state +stopped: an operator stopped it$/m)
    assert.match(stdout, /^waiting +1 messages, \d+ bytes, the oldest for /m)
    assert.match(broker?.stderr ?? "", /"bridge stopped by the administrator" bridge=cloud by=ctl/)
    assert.strictEqual((await ctl("bridges", "start", "cloud")).code, 0)
    await reader?.receive("publish", { topic: "sensors/a", payload: "later" })
  })

  it("refuses a name that the settings do not have", async () => {
    for (const command of ["show", "start", "stop"]) {
      const { code, stderr } = await ask("bridges", command, "cluod")
      assert.strictEqual(code, 1)
      assert.match(stderr, /no bridge cluod/)
    }
    const { stdout } = await ask("bridges", "list", "--json")
    assert.deepStrictEqual((JSON.parse(stdout) as BridgesList).bridges.map(({ name }) => name), ["cloud"])
  })

  it("start NODE TOPIC makes a bridge as the original did, and stop NODE TOPIC removes it", async () => {
    const node = `other@127.0.0.1:${remote?.broker.addresses[0]?.port}`
    const reader = await remote?.connect(5)
    await reader?.subscribe("abc/#", 2)
    const made = await ask("bridges", "start", node, "hall/#", "qos=2,prefix=abc/,suffix=/yxz,queue=1000")
    assert.deepStrictEqual([made.code, made.stdout], [0, "bridge is started.\n"], made.stderr)
    assert.strictEqual((await ask("publish", "hall/lamp", "on", "--qos", "2")).code, 0)
    const received = await reader?.receive("publish", { topic: "abc/hall/lamp/yxz", payload: "on", qos: 2 })
    if (received !== undefined) await reader?.acknowledge(received)
    assert.match((await ask("bridges", "list")).stdout, /^hall-to-127-0-0-1-\d+-[\da-f]{6} +mqtt:\/\/127\.0\.0\.1:/m)
    const removed = await ask("bridges", "stop", node, "hall/#")
    assert.deepStrictEqual([removed.code, removed.stdout], [0, "bridge is stopped.\n"], removed.stderr)
    assert.notMatch((await ask("bridges", "list")).stdout, /hall/)
    assert.strictEqual((await ask("bridges", "stop", node, "hall/#")).code, 1)
  })

  it("start NODE TOPIC refuses what cannot work, and says why", async () => {
    const refused: ReadonlyArray<readonly [code: number, message: RegExp, ...args: ReadonlyArray<string>]> = [
      [2, /^Bad Option: size$/m, "127.0.0.1:1", "a", "size=3"],
      [1, /without a bridge/, "emqttd@127.0.0.1", "a"],
      [1, /expected an address/, "elsewhere", "a"],
      [1, /is not a valid topic filter/, "127.0.0.1:1", "a/#/b"],
      [1, /a prefix cannot contain/, "127.0.0.1:1", "a", "prefix=+"]
    ]
    for (const [code, message, ...args] of refused) {
      const ended = await ask("bridges", "start", ...args)
      assert.strictEqual(ended.code, code, ended.stderr)
      assert.match(ended.stderr, message)
    }
    assert.match((await ask("bridges", "options")).stdout, /^  qos=2,prefix=abc\/,suffix=\/yxz,queue=1000$/m)
  })
})

describe("a bridge of a node with workers", () => {
  it("runs on one worker, and ctl shows, stops and starts it for all", async () => {
    const far = await startInnerBroker()
    const node = await WorkerNode.start(
      "--set",
      `bridges.cloud.addresses=mqtt://127.0.0.1:${far.broker.addresses[0]?.port}`,
      "--set",
      `bridges.cloud.topics=[{"filter": "sensors/#"}]`
    )
    const bridges = async (): Promise<BridgesList["bridges"]> =>
      JSON.parse((await node.ctlInProcess("bridges", "list", "--json")).stdout).bridges
    const isAll = (state: string) => async () => {
      const all = await bridges()
      return all.length === 1 && all[0]?.state === state
    }
    try {
      await eventually("one worker is connected", isAll("connected"))
      assert.strictEqual(far.broker.connections, 1)
      assert.strictEqual((await node.ctlInProcess("bridges", "stop", "cloud")).code, 0)
      await eventually("the bridge is stopped", isAll("stopped"))
      await eventually("the remote broker has no client", () => far.broker.connections === 0)
      assert.strictEqual((await node.ctlInProcess("bridges", "start", "cloud")).code, 0)
      await eventually("it is connected again", isAll("connected"))
    } finally {
      node.close()
      await far.stop()
    }
  })
})
