// One-time links: a link logs one browser in, and the login counts only for pages of the broker.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { type IncomingHttpHeaders, request } from "node:http"
import { LoginLinks } from "../../../src/access/keys/LoginLinks.ts"
import { adminCall } from "../../support/adminCall.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"

const minutes = 60_000

describe("login links", () => {
  it("work once, within ten minutes", () => {
    let now = 0
    const links = new LoginLinks(() => now)
    const [first, second] = [links.makeLink(), links.makeLink()]
    now = 10 * minutes - 1
    assert.isTrue(links.use(first))
    assert.isFalse(links.use(first))
    now = 10 * minutes
    assert.isFalse(links.use(second))
    assert.isFalse(links.use(""))
  })

  it("are limited: the oldest one goes first", () => {
    const links = new LoginLinks(() => 0)
    const all = Array.from({ length: 101 }, () => links.makeLink())
    assert.isFalse(links.use(all[0] ?? ""))
    assert.isTrue(links.use(all[1] ?? ""))
  })

  it("are refused without HTTP, with the settings that help", async () => {
    const inner = await startInnerBrokerWithoutStore()
    const { body, status } = await adminCall(inner, "POST", "/api/v1/dashboard/link")
    await inner.stop()
    assert.strictEqual(status, 409)
    assert.include(body.message, "http.enabled")
  })

  it.skipIf(opensslMissing !== undefined)("are https with a certificate, and have the name of http.hosts", async () => {
    const broker = await startHttpBroker((settings) => ({
      ...settings,
      http: {
        ...settings.http,
        certificate: certificates().file("server.crt"),
        key: certificates().file("server.key"),
        hosts: ["broker.example"],
        path: "/mqtt"
      }
    }))
    const { body } = await adminCall(broker, "POST", "/api/v1/dashboard/link")
    await broker.stop()
    assert.match(body.url, /^https:\/\/broker\.example:\d+\/mqtt\/login\?token=[\w-]{43}$/)
  })
})

describe("a browser with a login link", () => {
  let broker: HttpBroker
  let cookie = ""
  let token = ""
  beforeAll(async () => {
    broker = await startHttpBroker()
  })
  afterAll(() => broker.stop())

  /** fetch sends neither Cookie nor Origin as a caller wants them. */
  const browse = (method: string, url: string, headers: Record<string, string> = {}) =>
    new Promise<{ status: number; headers: IncomingHttpHeaders; text: string }>((resolve, reject) => {
      const asked = request(new URL(url, broker.url), { method, headers, agent: false }, (response) => {
        let text = ""
        response.setEncoding("utf8").on("data", (part: string) => text += part)
        response.on("end", () => resolve({ status: response.statusCode ?? 0, headers: response.headers, text }))
      })
      asked.on("error", reject)
      asked.end()
    })

  it("gets a cookie that scripts and other sites cannot use; the link works once", async () => {
    assert.notInclude((await browse("GET", "/")).text, "emqttd@127.0.0.1")
    assert.strictEqual((await browse("GET", "/dashboard/login")).status, 401)
    const { body } = await adminCall(broker, "POST", "/api/v1/dashboard/link")
    const opened = await browse("GET", body.url)
    assert.strictEqual(opened.status, 200)
    const header = opened.headers["set-cookie"]?.[0] ?? ""
    assert.match(header, /^emqttd_\w{8}=[\w-]{43}; Max-Age=43200; HttpOnly; SameSite=Strict$/)
    cookie = header.split(";")[0] ?? ""
    token = String(opened.headers["emqttd-token"])
    const again = await browse("GET", body.url)
    assert.deepStrictEqual([again.status, again.headers["set-cookie"]], [403, undefined])
  })

  it("learns nothing with the cookie alone, and who it is with the token", async () => {
    const { status, text } = await browse("GET", "/", { cookie })
    assert.strictEqual(status, 200)
    assert.notInclude(text, "emqttd@127.0.0.1")
    for (const path of ["/dashboard/login", "/api/v1/status", "/api/v1/messages?topic=%23", "/api/v5/clients"]) {
      for (const more of [{}, { origin: broker.url, "emqttd-token": "guess" }]) {
        assert.strictEqual((await browse("GET", path, { cookie, ...more })).status, 401, path)
      }
    }
    assert.strictEqual((await browse("GET", "/metrics", { cookie, "x-forwarded-for": "10.0.0.1" })).status, 401)
    const own = { cookie, origin: broker.url }
    assert.strictEqual((await browse("POST", "/dashboard/download?path=api/v1/status", own)).status, 401)
    assert.strictEqual((await browse("POST", "/dashboard/live", own)).status, 403)
    const login = JSON.parse((await browse("GET", "/dashboard/login", { cookie, "emqttd-token": token })).text)
    assert.include(login, { name: "login link", role: "administrator" })
  })

  it("reads the API, and changes something only from a page of the broker", async () => {
    const reload = (headers: Record<string, string>) =>
      browse("POST", "/api/v1/rules/reload", { cookie, "emqttd-token": token, ...headers })
    assert.strictEqual((await browse("GET", "/api/v1/status", { cookie, "emqttd-token": token })).status, 200)
    assert.strictEqual((await reload({})).status, 403)
    assert.strictEqual((await reload({ origin: "null" })).status, 403)
    assert.strictEqual((await reload({ origin: "http://127.0.0.1:1" })).status, 403)
    assert.strictEqual((await reload({ origin: broker.url, "emqttd-token": "" })).status, 403)
    assert.strictEqual((await reload({ origin: broker.url })).status, 204)
  })

  it("has a Secure cookie of another name behind a proxy with TLS, and each token fits only its cookie", async () => {
    const { body } = await adminCall(broker, "POST", "/api/v1/dashboard/link")
    const { headers } = await browse("GET", body.url, { "x-forwarded-proto": "https" })
    const [secure = "", ...attributes] = headers["set-cookie"]?.[0]?.split("; ") ?? []
    assert.strictEqual(secure.split("=")[0], `__Secure-${cookie.split("=")[0]}`)
    assert.include(attributes, "Secure")
    const both = { cookie: `${cookie}; ${secure}`, origin: broker.url }
    const reload = async (given: unknown) =>
      (await browse("POST", "/api/v1/rules/reload", { ...both, "emqttd-token": String(given) })).status
    assert.deepStrictEqual([await reload(token), await reload(headers["emqttd-token"])], [403, 204])
  })

  it("is nobody without the right cookie, and after it has logged out", async () => {
    assert.strictEqual(
      (await browse("GET", "/api/v1/status", { cookie: `${cookie}x`, "emqttd-token": token })).status,
      401
    )
    assert.strictEqual(
      (await browse("POST", "/logout", { cookie, origin: broker.url, "emqttd-token": token })).status,
      204
    )
    assert.strictEqual((await browse("GET", "/api/v1/status", { cookie, "emqttd-token": token })).status, 401)
  })
})
