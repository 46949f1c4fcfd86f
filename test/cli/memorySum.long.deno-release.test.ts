// node.memory_high_watermark applies to the sum of the workers.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { EventEmitter } from "node:events"
import { join } from "node:path"
import process from "node:process"
import { type MeasuredWorker, memorySum, reportMemory } from "../../src/cli/workers/memorySum.ts"
import { memoryLimit } from "../../src/base/platform/memoryLimit.ts"
import { TestClient } from "../support/TestClient.ts"
import { until, WorkerNode } from "./WorkerNode.ts"

const watermark = 1.5e9

let running: WorkerNode | undefined
afterEach(() => {
  // A frozen worker would outlive its parent.
  for (const pid of running?.processes ?? []) process.kill(pid, "SIGKILL")
  running?.close()
  running = undefined
})

/** Connects clients until each worker has one. Returns them in the order of the workers. */
const clientOfEach = async (node: WorkerNode) => {
  const clients = new Map<number, TestClient>()
  for (let onFirst = 0; clients.size < 2;) {
    const client = await node.connect(`client-${node.clients.length}`)
    const count = (await node.status()).workers[0]?.connections ?? 0
    clients.set(count > onFirst ? 1 : 2, client)
    onFirst = count
  }
  return [clients.get(1) ?? assert.fail(), clients.get(2) ?? assert.fail()] as const
}

it("workers refuse clients only while their sum is above the watermark", async () => {
  const node = running = await WorkerNode.start(...[
    `node.memory_high_watermark=${watermark / memoryLimit()}`,
    "overload.max_event_loop_lag=0s",
    `plugins.directory=${join(import.meta.dirname, "ballast")}`,
    "plugins.time_limit=1m",
    "plugin_settings.ballast.in_process=true"
  ].flatMap((setting) => ["--set", setting]))
  const [small, large] = await clientOfEach(node)
  const ofLarge = async () => (await node.status()).workers[1]
  const { process: pid } = await ofLarge() ?? assert.fail()

  await large.publish("grow", `${watermark * 0.7}`)
  await until(async () => ((await ofLarge())?.memory.resident_bytes ?? 0) > watermark * 0.6)
  // No event shows that a worker goes on accepting clients. This time covers several readings of its memory.
  await new Promise((resolve) => setTimeout(resolve, 4_000))
  assert.notInclude(node.process.stderr, "new clients are refused")
  for (let more = 0; more < 20; more++) await node.connect(`more-${more}`)

  // The small worker stays below its half.
  await small.publish("grow", `${watermark * 0.48}`)
  for (const worker of [1, 2]) await node.process.told(new RegExp(`new clients are refused.* worker=${worker}`))
  const refused = await TestClient.open(node.port, 5)
  node.clients.push(refused)
  refused.sendConnect()
  await refused.receive("connack", { reasonCode: 0x89 })

  process.kill(pid, "SIGSTOP")
  await new Promise((resolve) => setTimeout(resolve, 3_000))
  await small.ping()
  assert.notInclude(node.process.stderr, "overload ended")

  process.kill(pid, "SIGKILL")
  await node.process.told(/overload ended.* worker=1/)
  await node.process.told(/(?:is ready" worker=2[^]*){2}/)
  for (let more = 0; more < 20; more++) await node.connect(`later-${more}`)
})

describe("a worker", () => {
  const setUp = () => {
    const sent: Array<object> = []
    const parent = Object.assign(new EventEmitter(), { send: (message: object) => sent.push(message) })
    return {
      sent,
      check: reportMemory(parent, 1_000),
      respond: () => parent.emit("message", { memory_is_high: false })
    }
  }

  it("reports only changes of more than 1 %", () => {
    const { check, respond, sent } = setUp()
    for (const bytes of [1_000, 1_006, 1_012, 1_012, 900]) {
      respond()
      assert.isFalse(check(bytes))
    }
    assert.deepStrictEqual(sent, [1_000, 1_012, 900].map((bytes) => ({ resident_bytes: bytes })))
  })

  it("does not know the sum while its parent is silent", () => {
    const { check, respond, sent } = setUp()
    assert.isUndefined(check(1_000))
    respond()
    for (let reading = 0; reading < 10; reading++) assert.isFalse(check(2_000 + reading * 100))
    assert.isUndefined(check(3_000))
    assert.lengthOf(sent, 2)
    respond()
    assert.isFalse(check(3_000))
  })
})

it("the parent responds to the reporter, and tells all only of changes", () => {
  const told: Array<string> = []
  const tell = (name: string) => (isHigh: boolean) => void told.push(`${name} ${isHigh}`)
  const first = { residentBytes: 150, tellMemory: tell("first") }
  const second = { residentBytes: undefined, tellMemory: tell("second") }
  const review = memorySum(new Map<number, MeasuredWorker>([[1, first], [2, second]]), 2, 100)
  review(first)
  second.residentBytes = 100
  review(second)
  review(first)
  assert.deepStrictEqual(told, ["first false", "first true", "second true", "first true"])
})
