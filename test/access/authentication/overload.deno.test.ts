// Logins under overload, against a broker with real sockets: no check is wasted, and no refusal counts as a guess.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { createServer, type Server, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import { hashCapacity, weightOf } from "../../../src/access/authentication/passwords/hashCapacity.ts"
import { templateFor } from "../../../src/access/authentication/passwords/PasswordHash.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { withPlugins } from "../../features/plugins/support.ts"
import { eventually } from "../../support/eventually.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { stopAllClocks } from "../../support/stopClock.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { PluginsService } from "../../../src/features/plugins/PluginsService.ts"

let inner: InnerBroker | undefined
let server: Server | undefined
/** With stopped clocks no waiter runs out of time, however busy the machine is. */
let startClocks: (() => void) | undefined
afterEach(async () => {
  startClocks?.()
  await inner?.stop()
  server?.closeAllConnections()
  server?.close()
  inner = server = startClocks = undefined
})

const begin = async (broker: InnerBroker, clientId: string, username = clientId): Promise<TestClient> => {
  const client = await broker.open(5)
  client.sendConnect({ clientId, username, password: Buffer.from("secret") })
  return client
}

const codeOf = async (client: TestClient) => (await client.receive("connack")).reasonCode

const limitsOf = ({ broker }: InnerBroker) => broker.overload.reachedLimits.map(({ setting }) => setting)

/** A broker that asks one request at a time, and a service that responds when the test says so. */
const withService = async (authentication: Partial<Settings["authentication"]> = {}, superReq = false) => {
  const asked: Array<string> = []
  const open: Array<ServerResponse> = []
  const service = server = createServer((request, response) => {
    asked.push(new URL(request.url ?? "", "http://service").pathname.slice(1))
    open.push(response)
  })
  await new Promise<void>((resolve) => service.listen(0, "127.0.0.1", resolve))
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
  const broker = inner = await startInnerBroker((settings) => ({
    ...settings,
    connection: { ...settings.connection, connectTimeoutMillis: 60_000 },
    authentication: { ...settings.authentication, links: ["http"], timeoutMillis: 60_000, ...authentication },
    auth_http: {
      ...settings.auth_http,
      authReq: `${url}/%u`,
      superReq: superReq ? `${url}/super-%u` : "",
      poolSize: 1,
      maxWaiting: 1,
      timeoutMillis: 60_000
    }
  }))
  startClocks = stopAllClocks()
  const { chain } = broker.broker.services.authentication
  return {
    asked,
    broker,
    chain,
    respond: async (status = 200) => {
      await eventually("the logins reach this state", () => open.length > 0)
      open.shift()?.writeHead(status).end()
    },
    /** Waits until this many clients wait for the chain. */
    clients: (count: number) => eventually("the logins reach this state", () => chain["waitingFor"].size === count)
  }
}

describe("logins under overload", () => {
  it("cost one hash for each device of a fleet behind one address, and no device is paused or banned", async () => {
    const devices = 24
    const broker = inner = await startInnerBroker((settings) => ({
      ...settings,
      connection: { ...settings.connection, connectTimeoutMillis: 60_000 },
      bans: { ...settings.bans, flappingDisconnects: 2 },
      authentication: {
        ...settings.authentication,
        links: ["users"],
        timeoutMillis: 60_000,
        cacheTtlMillis: 600_000,
        hashesAtATime: 1,
        hashesWaiting: 2,
        failuresPerAddress: 1,
        failuresPerClientId: 1
      }
    }))
    await adminCall(broker, "POST", "/api/v1/users/", { name: "fleet", password: "secret" })
    const { counters } = broker.broker.services
    const before = counters.password_checks_total
    const device = async (number: number): Promise<void> => {
      // Some devices time out at their first attempt.
      if (number % 3 === 0) {
        const client = await begin(broker, `d${number}`, "fleet")
        client.end()
        while (await client.nextOrClosed() !== undefined);
      }
      for (;;) {
        await new Promise((resolve) => setTimeout(resolve, 50))
        const code = await codeOf(await begin(broker, `d${number}`, "fleet"))
        if (code === 0) return
        assert.strictEqual(code, 0x89)
      }
    }
    await Promise.all(Array.from({ length: devices }, (_, number) => device(number)))
    assert.isAtLeast(devices / (counters.password_checks_total - before), 0.9)
    assert.isAbove(counters.password_checks_refused_total, 0)
    assert.strictEqual(counters.authentications_paused_total, 0)
    assert.include(broker.lines.join("\n"), `new clients are refused {"limit":"authentication.hashes_at_a_time"}`)
  })

  it("drop a waiter that has left, and keep a begun check for the next attempt", async () => {
    const { asked, broker, chain, clients, respond } = await withService()
    const first = await begin(broker, "first")
    await eventually("the logins reach this state", () => asked.length === 1)
    const second = await begin(broker, "second")
    await clients(2)
    first.drop()
    second.drop()
    await clients(0)
    await respond()
    await eventually("the logins reach this state", () => chain["waiting"] === 0)
    assert.strictEqual(await codeOf(await begin(broker, "first")), 0)
    assert.deepStrictEqual(asked, ["first"])
  })

  for (const haveUsersChanged of [false, true]) {
    it(`let the next attempt take over a running check ${haveUsersChanged ? "unless" : "if no"} users change`, async () => {
      const { asked, broker, chain, clients, respond } = await withService()
      const first = await begin(broker, "ann")
      await eventually("the logins reach this state", () => asked.length === 1)
      first.drop()
      await clients(0)
      if (haveUsersChanged) chain.forget()
      const again = await begin(broker, "ann")
      await clients(1)
      await respond()
      if (haveUsersChanged) await respond(403)
      assert.strictEqual(await codeOf(again), haveUsersChanged ? 0x86 : 0)
      assert.lengthOf(asked, haveUsersChanged ? 2 : 1)
    })
  }

  it(`get 0x89 also with on_failure = "ignore", and a begun login makes its second request first`, async () => {
    const { asked, broker, clients, respond } = await withService({ onFailure: "ignore" }, true)
    const first = await begin(broker, "first")
    await eventually("the logins reach this state", () => asked.length === 1)
    await begin(broker, "second")
    await clients(2)
    assert.strictEqual(await codeOf(await begin(broker, "third")), 0x89)
    assert.deepStrictEqual(limitsOf(broker), ["auth_http.pool_size"])
    await respond()
    await eventually("the logins reach this state", () => asked.length === 2)
    await begin(broker, "fourth")
    await clients(3)
    await respond()
    await respond()
    assert.strictEqual(await codeOf(first), 0)
    assert.deepStrictEqual(asked.slice(0, 3), ["first", "second", "super-first"])
  })

  it("are no guesses while the only back end fails, so they work as soon as it is there", async () => {
    const { broker, respond } = await withService({ onFailure: "ignore", failuresPerAddress: 1 })
    for (const [status, code] of [[503, 0x86], [200, 0]]) {
      const client = await begin(broker, "ann")
      await respond(status)
      assert.strictEqual(await codeOf(client), code)
    }
  })

  it("wait for their turn at a plugin, which is not asked about a client that has left", () =>
    withPlugins({
      files: {
        "gate.js": `import { existsSync } from "node:fs"
        export default { api: 1, hooks: { async onConnect() {
          while (!existsSync(new URL("open", import.meta.url))) await new Promise((go) => setTimeout(go, 5))
        } } }`
      },
      plugins: { connectsAtATime: 1 },
      change: (settings) => ({
        ...settings,
        authentication: { ...settings.authentication, maxWaiting: 1, timeoutMillis: 60_000 }
      })
    }, async (at) => {
      startClocks = stopAllClocks()
      const queue = at.broker.extensions.get(PluginsService)?.["connects"]
      const first = await begin(at, "first")
      await eventually("the logins reach this state", () => queue?.["running"] === 1)
      const second = await begin(at, "second")
      await eventually("the logins reach this state", () => queue?.["waiters"].length === 1)
      assert.strictEqual(await codeOf(await begin(at, "third")), 0x89)
      assert.deepStrictEqual(limitsOf(at), ["plugins.connects_at_a_time"])
      second.drop()
      await eventually("the logins reach this state", () => queue?.["waiters"].length === 0)
      at.write("open", "")
      assert.strictEqual(await codeOf(first), 0)
      assert.strictEqual(at.broker.services.counters.authentications_busy_total, 1)
      startClocks()
      startClocks = undefined
      assert.strictEqual(queue?.["running"], 0)
    }))
})

describe("the capacity for hashes", () => {
  const MiB = 1024 * 1024

  it("is a worker's share of the cores", () => {
    assert.deepStrictEqual([1, 2, 3, 8].map((workers) => hashCapacity(workers, 3).threads), [3, 2, 1, 1])
  })

  it("runs fewer hashes at a time if they would fill the memory", () => {
    const hash = {
      _tag: "Scrypt",
      logN: 14,
      blockSize: 8,
      parallelism: 1,
      salt: Buffer.of(),
      hash: Buffer.of()
    } as const
    const atATime = (bytes: number) => 32 / weightOf(hash, { threads: 32, bytes })
    assert.deepStrictEqual([MiB, 64 * MiB, 1024 * MiB].map(atATime), [1, 4, 32])
    assert.strictEqual(weightOf(templateFor("pbkdf2-sha256", 100_000), { threads: 32, bytes: MiB }), 1)
  })
})
