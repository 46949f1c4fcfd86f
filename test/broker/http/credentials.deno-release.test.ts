// Who may use the HTTP API: keys that `emqttd ctl keys` makes, keys of a file, and MQTT users.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Redacted } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { Settings } from "../../../src/config/Settings.ts"
import { secret, sign } from "../../access/authentication/tokens.ts"
import { siteRule, tokenWith, withTokens } from "../connection/tokenClients.ts"
import { adminCall } from "../../support/adminCall.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { type HttpBroker, startHttpBroker } from "./httpBroker.ts"

const status = "/api/v1/status"

const withBroker = async (use: (broker: HttpBroker) => Promise<void>, change?: (settings: Settings) => Settings) => {
  const broker = await startHttpBroker(change)
  try {
    await use(broker)
  } finally {
    await broker.stop()
  }
}

/** Returns "name:secret". */
const addKey = async (broker: HttpBroker, name: string, more: object = {}): Promise<string> => {
  const { body } = await adminCall(broker, "POST", "/api/v1/keys/", { name, ...more })
  return `${name}:${body.secret}`
}

const withFolder = async (use: (folder: string) => Promise<void>): Promise<void> => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-keys-"))
  try {
    await use(folder)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

describe("a request without a right password", () => {
  it("gets 401 with the credentials that work and the command that makes one", () =>
    withBroker(async (broker) => {
      const key = await addKey(broker, "shop")
      for (const credentials of [undefined, "shop:wrong", "nobody:wrong"]) {
        const response = await broker.ask(status, credentials)
        assert.strictEqual(response.status, 401)
        assert.include(response.text, "emqttd ctl keys add NAME")
        assert.match(response.headers.get("www-authenticate") ?? "", /^Basic /)
      }
      const wrong = await broker.ask(status, "shop:wrong")
      assert.strictEqual(wrong.text, (await broker.ask(status, "nobody:wrong")).text)
      const token = await broker.ask(status, undefined, { headers: { authorization: "Bearer abc" } })
      assert.include(token.text, "The token is not valid")
      assert.strictEqual((await broker.ask(status, key)).status, 200)
    }))

  it("gets 429 after too many guesses, which does not keep out the owner of a key", () =>
    withBroker(async (broker) => {
      const key = await addKey(broker, "shop")
      for (let guess = 0; guess < 3; guess++) {
        assert.strictEqual((await broker.ask(status, `shop:${guess}`)).status, 401)
      }
      const response = await broker.ask(status, "shop:more")
      assert.strictEqual(response.status, 429)
      assert.strictEqual(response.headers.get("retry-after"), "60")
      assert.strictEqual((await broker.ask(status, key)).status, 200)
      assert.isTrue(broker.lines.some((line) => line.includes("authentication.failures_per_address")))
    }, (settings) => ({ ...settings, authentication: { ...settings.authentication, failuresPerAddress: 3 } })))
})

describe("a key", () => {
  it("counts at once when it is made, and no more when it is deleted or has expired", () =>
    withBroker(async (broker) => {
      const key = await addKey(broker, "shop")
      assert.strictEqual((await broker.ask(status, key)).status, 200)
      await adminCall(broker, "DELETE", "/api/v1/keys/shop")
      assert.strictEqual((await broker.ask(status, key)).status, 401)
      const short = await addKey(broker, "short", { milliseconds: 1 })
      await new Promise((resolve) => setTimeout(resolve, 5))
      assert.strictEqual((await broker.ask(status, short)).status, 401)
    }))

  it("of a lower role gets 403 with the command that makes a better one", () =>
    withBroker(async (broker) => {
      const viewer = await addKey(broker, "grafana", { role: "viewer" })
      assert.strictEqual((await broker.ask(status, viewer)).status, 200)
      const response = await broker.ask("/api/v1/keys/grafana", viewer, { method: "DELETE" })
      assert.strictEqual(response.status, 403)
      assert.include(response.text, "emqttd ctl keys add NAME --role administrator")
    }))

  it("survives a restart", () =>
    withFolder(async (dataDir) => {
      const here = (settings: Settings) => ({ ...settings, node: { ...settings.node, dataDir } })
      let key = ""
      await withBroker(async (broker) => {
        key = await addKey(broker, "shop", { role: "viewer" })
        await addKey(broker, "gone")
        await adminCall(broker, "DELETE", "/api/v1/keys/gone")
      }, here)
      await withBroker(async (broker) => {
        assert.strictEqual((await broker.ask(status, key)).status, 200)
        const { body } = await adminCall(broker, "GET", "/api/v1/keys/")
        assert.deepStrictEqual(body.keys.map(({ name, role }: Record<string, string>) => [name, role]), [[
          "shop",
          "viewer"
        ]])
      }, here)
    }))

  it("is known to all nodes of a cluster, and its end too", async () => {
    const cluster = new BrokerCluster()
    try {
      const [a, b] = await cluster.start("a", "b")
      const keysOf = (node: typeof a) => node?.broker.builtIn.keys
      keysOf(a)?.put({
        name: "shop",
        secretHash: new Uint8Array(32),
        role: "publisher",
        topics: ["orders/#"],
        since: 1,
        expiresAt: null
      })
      await until("the key on b", () => keysOf(b)?.find("shop") !== undefined)
      assert.deepStrictEqual(keysOf(b)?.find("shop")?.topics, ["orders/#"])
      keysOf(b)?.remove("shop")
      await until("no key on a", () => keysOf(a)?.find("shop") === undefined)
    } finally {
      await cluster.stop()
    }
  })
})

describe("http.keys_file", () => {
  const text = "# made by the installer\r\n\r\nshop:s3cret\r\ngrafana:other-secret:viewer\r\n"
  const forms: ReadonlyArray<readonly [string, Uint8Array]> = [
    ["UTF-8 with a byte-order mark and Windows line ends", Buffer.from(`\ufeff${text}`)],
    ["UTF-16", Buffer.from(`\ufeff${text}`, "utf16le")],
    ["UTF-8 with the line ends of old Macs", Buffer.from(text.replaceAll("\r\n", "\r"))]
  ]
  const withFile = (keysFile: string) => (settings: Settings) => ({ ...settings, http: { ...settings.http, keysFile } })

  it.each(forms)("is read in %s", (_, bytes) =>
    withFolder((folder) => {
      const file = join(folder, "keys")
      writeFileSync(file, bytes)
      return withBroker(async (broker) => {
        assert.strictEqual((await broker.ask(status, "shop:s3cret")).status, 200)
        assert.strictEqual((await broker.ask(status, "grafana:other-secret")).status, 200)
        assert.strictEqual((await broker.ask("/api/v1/reload", "grafana:other-secret", { method: "POST" })).status, 403)
      }, withFile(file))
    }))

  it("is read again by a reload, which keeps the former keys if the file has an error", () =>
    withFolder((folder) => {
      const file = join(folder, "keys")
      writeFileSync(file, "old:s3cret\n")
      return withBroker(async (broker) => {
        const reload = () => Effect.runPromise(broker.broker.reload(broker.broker.services.settings))
        const statuses = async () => {
          const responses = await Promise.all(["old:s3cret", "new:s3cret"].map((key) => broker.ask(status, key)))
          return responses.map((response) => response.status)
        }
        assert.deepStrictEqual(await statuses(), [200, 401])
        writeFileSync(file, "new:s3cret\n")
        assert.deepStrictEqual((await reload()).faults, [])
        assert.deepStrictEqual(await statuses(), [401, 200])
        writeFileSync(file, "old:s3cret\nfault\n")
        assert.include((await reload()).faults.join(), `API keys not changed: ${file}:2: `)
        assert.deepStrictEqual(await statuses(), [401, 200])
      }, withFile(file))
    }))

  it("with errors ends the start with code 78, and names file, line and no secret", () =>
    withFolder(async (folder) => {
      const file = join(folder, "keys")
      writeFileSync(file, "shop:s3cret\nonly-a-name\nshop:s3cret\na b:s3cret\nx:s3cret:boss\ny:s3cret:viewer:audit\n")
      const failure = await startHttpBroker(withFile(file)).then(() => undefined, (error: unknown) => error)
      const { exitCode, message } = failure as { readonly exitCode: number; readonly message: string }
      assert.strictEqual(exitCode, 78)
      assert.deepStrictEqual([...message.matchAll(/keys:(\d)/g)].map(([, line]) => line), ["2", "3", "4", "5", "6"])
      assert.notInclude(message, "s3cret")
      await rejects(withFile(join(folder, "missing")), /http\.keys_file: .*missing: no such file/)
    }))

  const rejects = async (change: (settings: Settings) => Settings, pattern: RegExp): Promise<void> => {
    const failure = await startHttpBroker(change).then(() => undefined, (error: unknown) => error)
    assert.match(String((failure as { readonly message: string }).message), pattern)
  }
})

describe("an MQTT user", () => {
  const withUsers = (settings: Settings) => ({
    ...settings,
    authentication: { ...settings.authentication, links: ["users", "anonymous"] as const },
    listeners: settings.listeners.map((one) => ({ ...one, mountpoint: "t/%u/" }))
  })

  it("is known by its password, and may not manage the broker", () =>
    withBroker(async (broker) => {
      await adminCall(broker, "POST", "/api/v1/users/", { name: "ann", password: "pencil" })
      const response = await broker.ask(status, "ann:pencil")
      assert.strictEqual(response.status, 403)
      assert.include(response.text, "user ann has the role user")
      assert.strictEqual((await broker.ask(status, "ann:wrong")).status, 401)
      // Without a password, clients on this machine may connect. That gives them no rights here.
      assert.strictEqual((await broker.ask(status, "somebody:")).status, 401)
    }, withUsers))

  it.each([["user_name", "bob"], ["client_id", "d1"]])(
    "meets a ban of the %s that its authenticator gives it, whichever name it sends",
    (kind, value) =>
      withBroker(async (broker) => {
        const exp = Math.floor(Date.now() / 1000) + 3_600
        const token = await sign({ algorithm: "HS256", privateKey: secret }, { sub: "bob", device: "d1", exp })
        const publish = () =>
          broker.ask("/api/v1/publish", `other:${token}`, { method: "POST", body: `{"topic":"a","payload":"b"}` })
        assert.strictEqual((await publish()).status, 200)
        await adminCall(broker, "POST", "/api/v1/bans", { kind, value, reason: "", milliseconds: null })
        const { status, text } = await publish()
        assert.strictEqual(status, 403)
        assert.include(text, "banned")
      }, (settings) => ({
        ...settings,
        authentication: { ...settings.authentication, links: ["jwt"] },
        auth_jwt: { ...settings.auth_jwt, secret: Redacted.make(secret.toString()), claimClientId: "device" }
      }))
  )

  it("has the rights that the claims of each token give", () =>
    withBroker(async (broker) => {
      await adminCall(broker, "POST", "/api/v1/rules", { rule: siteRule })
      const statuses: Array<number> = []
      for (const sites of ["a", "b", "a"]) {
        const request = { method: "POST", body: `{"topic":"a","payload":"b"}` }
        statuses.push((await broker.ask("/api/v1/publish", `x:${await tokenWith({ sites })}`, request)).status)
      }
      assert.deepStrictEqual(statuses, [200, 403, 200])
    }, withTokens()))

  it("is unknown if http.users_of is empty", () =>
    withBroker(async (broker) => {
      await adminCall(broker, "POST", "/api/v1/users/", { name: "ann", password: "pencil" })
      const response = await broker.ask(status, "ann:pencil")
      assert.strictEqual(response.status, 401)
      assert.notInclude(response.text, "MQTT user")
    }, (settings) => ({ ...withUsers(settings), http: { ...settings.http, usersOf: "" } })))
})
