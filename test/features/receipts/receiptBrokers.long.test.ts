// Receipts across nodes and workers. The simulator adds crashes at any moment.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { killAndWait } from "../../cluster/deadMembers.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import {
  durable,
  finalRows,
  read,
  rowsNow,
  send,
  sleeper,
  startCluster,
  subscriber,
  untilRows
} from "./receiptSupport.ts"

it("follows a session to a third node, and is read on each node", async () => {
  const [cluster, a, b, c] = await startCluster({}, "a", "b", "c")
  await sleeper(b)
  await cluster.settled()
  const id = await send(a)
  await untilRows(c, id, "gate queued")
  expect((await read(c, id)).body.receivers[0].offline_since).toBeDefined()
  const waiting = finalRows(b, id)
  const gate = await c.connect(5, durable("gate"))
  await gate.acknowledge(await gate.receive("publish"))
  expect(await waiting).toEqual(["gate acknowledged"])
  await killAndWait(cluster, "c")
  expect(await rowsNow(b, id)).toEqual(["gate acknowledged"])
})

it("does not know while a node is absent, and learns what has happened meanwhile", async () => {
  const [cluster, a, b] = await startCluster({ waitAfterCrash: false }, "a", "b", "c")
  await sleeper(b)
  await cluster.settled()
  const id = await send(a)
  await untilRows(a, id, "gate queued")
  await killAndWait(cluster, "a")
  expect((await read(b, id)).status).toBe(504)
  const gate = await b.connect(5, durable("gate"))
  await gate.acknowledge(await gate.receive("publish"))
  await gate.disconnect()
  const { journal } = b.broker.services
  await Effect.runPromise(awaitBatch(journal, journal.barrier()))
  await cluster.kill("b")
  const back = await cluster.startOne("a")
  expect(await read(back, id)).toMatchObject({ status: 202, body: { reasons: { node_absent: 1 } } })
  await cluster.start("b")
  expect(await finalRows(back, id)).toEqual(["gate acknowledged"])
})

it("moves with a leave of its home, and of the node that has the session", async () => {
  const [cluster, a, b, c] = await startCluster({}, "a", "b", "c")
  await sleeper(a, "logger")
  await sleeper(b)
  await cluster.settled()
  const id = await send(a)
  await untilRows(a, id, "gate queued", "logger queued")
  for (const { broker } of [a, b]) expect(await Effect.runPromise(broker.clusteredNode.leave([]))).toEqual([])
  await untilRows(c, id, "gate queued", "logger queued")
  for (const name of ["gate", "logger"]) {
    const client = await c.connect(5, durable(name))
    await client.acknowledge(await client.receive("publish"))
  }
  expect(await finalRows(c, id)).toEqual(["gate acknowledged", "logger acknowledged"])
})

it("ctl tells the outcome by its exit code, through kill -9 and a change of workers", async () => {
  const [cwd, port] = [mkdtempSync(join(tmpdir(), "emqttd-receipts-")), await freePort()]
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
  const startWith = async (workers: number) => {
    const flags = ["--port", `${port}`, "--workers", `${workers}`, "--set", "http.enabled=false"]
    const broker = new EmqttdProcess([...flags, "--host", "127.0.0.1"], { cwd })
    onTestFinished(() => broker.kill())
    await broker.told(workers > 1 ? /all workers are ready/ : /is ready/)
    return broker
  }
  const node = { connect: async (version, options) => (await TestClient.open(port, version)).connect(options) }
  const ctl = (...words: ReadonlyArray<string>) => run(["ctl", ...words], { cwd })
  const first = await startWith(3)
  const names = Array.from({ length: 6 }, (_, at) => `gate-${at}`)
  for (const name of names) await sleeper(node, name)
  const queued = await ctl("publish", "t", "open", "--wait", "3s")
  const [id] = /r-\w+/.exec(queued.stdout)
  expect([queued.code, queued.stdout.match(/gate-\d +queued: offline since 20/g)?.length]).toEqual([3, 6])
  expect(queued.stdout).toContain(`ask again with: emqttd ctl receipts show ${id}`)
  const [spare] = /r-\w+/.exec((await ctl("publish", "t", "spare", "--receipt")).stdout.split("receipt ")[1])
  await eventually(
    "all workers have reported",
    async () => (await ctl("receipts", "list", "--limit", "1")).stdout.includes("6 queued")
  )
  expect(await ctl("receipts", "cancel", spare)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("cancelled for 6 receivers")
  })
  expect((await ctl("receipts", "show", spare)).code).toBe(5)
  expect((await ctl("receipts", "list", "--status", "waiting")).stdout).toMatch(
    new RegExp(`RECEIVERS\n${id} .* t +waiting +6 queued\n$`)
  )
  expect((await ctl("receipts", "receivers", spare, "--outcome", "cancelled", "--limit", "2")).stdout).toMatch(
    /gate-0 +cancelled\ngate-1 +cancelled\n2 of 6 receivers/
  )
  expect(await ctl("receipts", "resend", spare)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("sent again to 0")
  })
  expect((await ctl("receipts", "list", "--since", "soon")).code).toBe(2)
  first.signal("SIGTERM")
  await first.ended
  const second = await startWith(1)
  second.kill()
  await second.ended
  await startWith(1)
  for (const name of names) {
    const client = await node.connect(5, durable(name))
    await client.acknowledge(await client.receive("publish"))
  }
  const done = await ctl("receipts", "show", id, "--wait", "50s")
  expect([done.code, done.stdout.match(/acknowledged after/g)?.length]).toEqual([0, 6])
  expect(await ctl("publish", "t", "open", "--qos", "0", "--wait", "50s")).toMatchObject({ code: 5, stderr: "" })
  expect(await ctl("publish", "nobody", "open", "--receipt")).toMatchObject({
    code: 4,
    stdout: expect.stringContaining("nobody is subscribed")
  })
  expect((await ctl("publish", "t", "open", "--wait", "soon")).code).toBe(2)

  const charger = await subscriber(node, "charger", { filter: "firmware" })
  const image = randomBytes(3_000_000)
  for (const flags of [["--qos", "1"], ["--receipt"]]) {
    expect((await run(["ctl", "publish", "firmware", ...flags], { cwd, input: image })).stderr).toBe("")
    expect((await charger.receive("publish")).payload.equals(image)).toBe(true)
  }
  const tooLarge = await run(["ctl", "publish", "firmware"], { cwd, input: Buffer.alloc(17 * 2 ** 20) })
  expect([tooLarge.code, tooLarge.stderr]).toEqual([2, expect.stringContaining("more than 16MiB")])
})
