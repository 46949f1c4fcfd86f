// So many clients connect to five workers or nodes that they are served in batches (ClientPacer.ts).
// FORMER names the executable of the former release, for the mixed cluster.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { readFileSync } from "node:fs"
import process from "node:process"
import { setTimeout as delay } from "node:timers/promises"
import { workerDirectory } from "../../src/config/workerSettings.ts"
import { EmqttdProcess } from "../cli/EmqttdProcess.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { until } from "../cli/WorkerNode.ts"
import { skipUnless } from "../support/applicable.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { NodeFarm } from "./ClusterNode.ts"

/** Each of six nodes gets more than its burst. */
const ids = Array.from({ length: 750 }, (_, index) => `device-${index}`)
/** A busy machine must not cause refusals or dead members. */
const patient = ["overload.max_event_loop_lag=0s", "cluster.suspicion_timeout=1m", "cluster.claim_timeout=1m"]
  .flatMap((setting) => ["--set", setting])

/** Six workers on one core slow their pace down (config/crowding.ts). */
const onOneCore = ["taskset", "-c", /Cpus_allowed_list:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8"))[1]]

let farm: NodeFarm
let parent: EmqttdProcess | undefined
const opened: Array<TestClient> = []
afterEach(() => {
  for (const client of opened.splice(0)) client.drop()
  parent?.kill()
  farm.close()
})

const open = async (port: number): Promise<TestClient> => {
  const client = await TestClient.open(port, 5)
  opened.push(client)
  return client
}

const subscribed = async (port: number, clientId: string): Promise<TestClient> => {
  const client = await (await open(port)).connect({ clientId })
  await client.subscribe(`to/${clientId}`, 0)
  return client
}

/** A node that has paused may refuse a client that comes from another one (docs/reference/cluster.md). */
const movedTo = async (port: number, clientId: string, retries = 3): Promise<TestClient> => {
  const client = await open(port)
  client.sendConnect({ clientId })
  const { reasonCode } = await client.receive("connack")
  if (reasonCode === 0x88 && retries > 0) return delay(1_000).then(() => movedTo(port, clientId, retries - 1))
  assert.strictEqual(reasonCode, 0, clientId)
  await client.subscribe(`to/${clientId}`, 0)
  return client
}

/** Waits until all members have the same routes, and then sends a message to each client. */
const reachAll = async (port: number, data: ReadonlyArray<string>, clients: ReadonlyArray<TestClient>) => {
  const routesIn = async (directory: string): Promise<string> => {
    const { stdout } = await runInProcess(["ctl", "cluster", "status", "--json", "--data", directory])
    const members = JSON.parse(stdout || "{}").members ?? []
    return members.map(({ name, routes_digest }) => `${name} ${routes_digest}`).sort().join()
  }
  await until(async () => new Set(await Promise.all(data.map(routesIn))).size === 1)
  const publisher = await (await open(port)).connect()
  for (const id of ids) await publisher.publish(`to/${id}`, id)
  await Promise.all(clients.map((client, at) => client.receive("publish", { payload: ids[at] })))
}

describe("a crowd of new clients", () => {
  it.each([
    { count: 5, where: "all cores", within: [] },
    { count: 6, where: "one core", within: onOneCore }
  ])("is served by $count workers on $where although one dies, and gets its messages", async ({ count, within }) => {
    farm = new NodeFarm()
    const port = await freePort()
    const addressArgs = ["--host", "127.0.0.1", "--port", `${port}`, "--data", farm.directory, "--log-format", "logfmt"]
    parent = new EmqttdProcess(["--workers", `${count}`, ...addressArgs, ...patient], { cwd: farm.directory, within })
    const linksUp = (links: number) => new RegExp(`(?:cluster: link up[^]*?){${links}}`)
    await parent.told(linksUp(count * (count - 1)))
    await parent.told(/all workers are ready/)
    const { workers } = JSON.parse((await runInProcess(["ctl", "status", "--json", "--data", farm.directory])).stdout)
    const variables = readFileSync(`/proc/${workers[0].process}/environ`, "utf8")
    if (within.length > 0) assert.include(variables, "BUN_GC_TIMER_INTERVAL=")
    const attempts = ids.map((id) => subscribed(port, id).catch(() => undefined))
    await attempts[ids.length * 0.8]
    process.kill(workers[4].process, "SIGKILL")
    await parent.told(/(?:is ready" worker=5[^]*){2}/)
    await parent.told(linksUp((count + 2) * (count - 1)))
    const survivors = await Promise.all(
      attempts.map(async (attempt) => {
        const client = await attempt
        return client?.ping().then(() => client, () => undefined)
      })
    )
    assert.include(survivors, undefined)
    assert.isAbove(survivors.filter(Boolean).length, ids.length / 2)
    const clients = await Promise.all(ids.map((id, at) => survivors[at] ?? subscribed(port, id)))
    await reachAll(port, workers.map(({ worker }) => workerDirectory(farm.directory, worker)), clients)
  })

  it("changes between nodes of this and the former release, and keeps one connection each", async (context) => {
    farm = new NodeFarm()
    const former = process.env["FORMER"]
    skipUnless(context, former !== undefined, "FORMER names no executable")
    const nodes = [await farm.start("n0@here", ...patient)]
    for (let at = 1; at < 5; at++) {
      farm.executable = at % 2 === 1 ? former : undefined
      nodes.push(await farm.start(`n${at}@here`, "--cluster", nodes[0].address, ...patient))
    }
    for (const node of nodes) for (const other of nodes) if (other !== node) await node.linkedTo(other.name)
    const earlier = await Promise.all(ids.map((id, at) => subscribed(nodes[at % 5].port, id)))
    const clients = await Promise.all(ids.map((id, at) => movedTo(nodes[(at + 1) % 5].port, id)))
    await Promise.all(earlier.map((client) => client.receive("disconnect", { reasonCode: 0x8e })))
    await reachAll(nodes[1].port, nodes.map(({ name }) => `${farm.directory}/${name}`), clients)
  })
})
