// The health checks: while the broker starts, while it runs, and when it stops.
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import * as fs from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { httpPort, startHttpBroker } from "../../broker/http/httpBroker.ts"
import { onlyIf } from "../../support/applicable.ts"
import { Relay } from "../../support/Relay.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../../support/PostgresServer.ts"

const statuses = (ask: (path: string) => Promise<{ readonly status: number }>) =>
  Promise.all(["/livez", "/startupz", "/readyz"].map(async (path) => (await ask(path)).status))

/** The time limit of the test ends this loop if it never holds. */
const eventually = async (holds: () => Promise<boolean>): Promise<void> => {
  while (!(await holds())) await new Promise((resolve) => setTimeout(resolve, 10))
}

describe("health checks", () => {
  it("are served while the store opens, when all other requests get 503", async () => {
    const port = await freePort()
    const mayOpen = Deferred.makeUnsafe<void>()
    const isOpening = Deferred.makeUnsafe<void>()
    const broker = new DurableBroker(
      (settings) => ({ ...settings, http: { ...settings.http, enabled: true, port } }),
      Deferred.succeed(isOpening, undefined).pipe(
        Effect.andThen(Deferred.await(mayOpen)),
        Effect.andThen(openMemory)
      )
    )
    const started = broker.start()
    try {
      const ask = (path: string) => fetch(`http://127.0.0.1:${port}${path}`)
      await Effect.runPromise(Deferred.await(isOpening))
      assert.deepStrictEqual(await statuses(ask), [200, 503, 503])
      const other = await ask("/api/v1/status")
      assert.strictEqual(other.status, 503)
      assert.strictEqual(other.headers.get("retry-after"), "1")
      Deferred.doneUnsafe(mayOpen, Effect.void)
      await started
      assert.deepStrictEqual(await statuses(ask), [200, 200, 200])
    } finally {
      Deferred.doneUnsafe(mayOpen, Effect.void)
      await started
      await broker.stop()
    }
  })

  it("need no credentials, respond to HEAD, and list each check on request", async () => {
    const broker = await startHttpBroker()
    try {
      assert.strictEqual((await broker.ask("/readyz")).text, "ok\n")
      const head = await broker.ask("/readyz", undefined, { method: "HEAD" })
      assert.deepStrictEqual([head.status, head.text], [200, ""])
      assert.strictEqual((await broker.ask("/readyz", undefined, { method: "POST" })).status, 405)
      const lines = (await broker.ask("/readyz?verbose")).text.split("\n")
      assert.deepStrictEqual(lines, [
        "[+] store ok",
        "[+] recovery ok",
        "[+] cluster ok",
        "[+] listeners ok",
        "[+] certificate ok",
        "[+] open ok",
        "ok",
        ""
      ])
    } finally {
      await broker.stop()
    }
  })

  it("fail first when the broker stops, while clients can still connect", async () => {
    const broker = await startHttpBroker((settings) => ({
      ...settings,
      node: { ...settings.node, shutdownDelayMillis: 600_000 }
    }))
    try {
      const stopping = Effect.runFork(broker.broker.shutdown)
      await eventually(async () => (await broker.ask("/readyz")).status === 503)
      assert.include((await broker.ask("/readyz")).text, "the broker shuts down")
      assert.deepStrictEqual(await statuses(broker.ask), [200, 200, 503])
      await broker.connect(5)
      await Effect.runPromise(Fiber.interrupt(stopping))
    } finally {
      await broker.stop()
    }
  })

  it("do not depend on other nodes that go away", async () => {
    const cluster = new BrokerCluster((settings) => ({
      ...settings,
      http: { ...settings.http, enabled: true, port: 0 }
    }))
    try {
      const [a] = await cluster.start("a", "b")
      if (a === undefined) throw new Error("no node")
      const isReady = async () => (await fetch(`http://127.0.0.1:${httpPort(a)}/readyz`)).status === 200
      await eventually(isReady)
      await cluster.kill("b")
      await cluster.sees("a", "b", false)
      assert.isTrue(await isReady())
    } finally {
      await cluster.stop()
    }
  })

  it.skipIf(missingPostgres !== undefined)(
    "fail without the shared database, also with nothing to commit",
    async () => {
      const server = PostgresServer.start()
      const cluster = new BrokerCluster((settings) => ({
        ...settings,
        http: { ...settings.http, enabled: true, port: 0 },
        store: { ...settings.store, engine: "postgres", url: server.url("emqttd"), refuseAfterMillis: 2_000 },
        cluster: { ...settings.cluster, ownership: "database", peers: [] }
      }))
      try {
        const node = await cluster.startOne("a")
        const ask = async () => (await fetch(`http://127.0.0.1:${httpPort(node)}/readyz`)).text()
        await eventually(async () => await ask() === "ok\n")
        server.pause()
        await eventually(async () => (await ask()).includes("the database does not respond"))
        server.resume()
        await eventually(async () => await ask() === "ok\n")
      } finally {
        await cluster.stop()
        server.stop()
      }
    },
    120_000
  )

  it.skipIf(missingPostgres !== undefined)(
    "fail on the node that alone loses the database, but not on all",
    async () => {
      const database = PostgresDatabase.create()
      const relays = new Map([["a", await Relay.start(database.socket)], ["b", await Relay.start(database.socket)]])
      const cluster = new BrokerCluster((settings) => ({
        ...settings,
        http: { ...settings.http, enabled: true, port: 0 },
        store: {
          ...settings.store,
          engine: "postgres",
          url: database.urlAt(relays.get(settings.node.name).host, "emqttd"),
          refuseAfterMillis: 2_000
        },
        cluster: { ...settings.cluster, ownership: "database", suspicionTimeoutMillis: 60_000 }
      }))
      try {
        const nodes = [await cluster.startOne("a"), await cluster.startOne("b")]
        const show = (wanted: string) =>
          eventually(async () => {
            const all = await Promise.all(nodes.map((node) => fetch(`http://127.0.0.1:${httpPort(node)}/readyz`)))
            return all.map(({ status }) => status).join() === wanted
          })
        await show("200,200")
        relays.get("a").close()
        await show("503,200")
        relays.get("b").close()
        await eventually(async () =>
          nodes.every(({ broker }) =>
            broker.services.log.alerts.active.some(({ kind }) => kind.name === "store_failing")
          )
        )
        await show("200,200")
      } finally {
        for (const relay of relays.values()) relay.close()
        await cluster.stop()
      }
    }
  )

  it("wait for all workers at the start, and not after a crash", onlyIf(process.platform === "linux"), async () => {
    const port = await freePort()
    const node = await WorkerNode.begin(
      ...["http.enabled=true", `http.port=${port}`, "cluster.restart_timeout=0s"].flatMap((one) => ["--set", one])
    )
    try {
      const second = () =>
        node.processes.find((pid) => fs.readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("node.worker=2"))
      await eventually(async () => second() !== undefined)
      const stopped = second() ?? 0
      process.kill(stopped, "SIGSTOP")
      await node.process.told(/is ready" worker=1/)
      const ready = () => fetch(`http://127.0.0.1:${port}/readyz?verbose`)
      const before = await ready()
      assert.strictEqual(before.status, 503)
      assert.include(await before.text(), "other workers of this node have not started yet")
      process.kill(stopped, "SIGCONT")
      await node.process.told(/all workers are ready/)
      await eventually(async () => (await ready()).status === 200)
      process.kill(stopped, "SIGKILL")
      await node.process.told(/worker ended and will be restarted/)
      assert.strictEqual((await ready()).status, 200)
    } finally {
      node.close()
    }
  })

  it.each([["", "the store takes"], ["worker-2", "the store of the worker"]])(
    "fail while the store in the folder '%s' of a node with workers is down",
    async (folder, error) => {
      const port = await freePort()
      const settings = ["http.enabled=true", `http.port=${port}`, "store.refuse_after=1s"]
      const node = await WorkerNode.start(...settings.flatMap((one) => ["--set", one]))
      const ready = (query = "") => fetch(`http://127.0.0.1:${port}/readyz${query}`)
      const lock = new DatabaseSync(join(node.directory, folder, "store.sqlite"))
      try {
        await eventually(async () => (await ready()).status === 200)
        lock.exec("PRAGMA busy_timeout = 20000; BEGIN IMMEDIATE")
        // Each worker stores a retained message.
        await (await node.connect("sensor")).publish("state", "on", { retain: true })
        await eventually(async () => (await ready()).status === 503)
        assert.include(await (await ready()).text(), `[-] store: ${error}`)
        assert.strictEqual((await ready("?exclude=store")).status, 200)
        lock.exec("ROLLBACK")
        await eventually(async () => (await ready()).status === 200)
      } finally {
        lock.close()
        node.close()
      }
    },
    120_000
  )
})
