// Web pages of other sites and the HTTP API: the rules, and what a real browser makes of them.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { isKnownHost, refusePage, withOrigin } from "../../../src/manage/web/pageGuard.ts"
import { Browser, missing } from "../../product/e2e/support/Browser.ts"
import { httpPort, startHttpBroker } from "../../broker/http/httpBroker.ts"
import { adminCall } from "../../support/adminCall.ts"

const closed = { origins: [], hosts: [] }
const request = (headers: Record<string, string>, method = "GET") =>
  new Request("http://localhost/api/v1/status", { method, headers: { host: "127.0.0.1:18083", ...headers } })

describe("a request of a page", () => {
  const rules: ReadonlyArray<readonly [what: string, headers: Record<string, string>, passes: boolean]> = [
    ["no page: another program", { host: "broker:18083" }, true],
    ["the API's own page", { origin: "http://127.0.0.1:18083" }, true],
    ["its own page by HTTPS behind a proxy", { host: "mqtt.example.com", origin: "https://mqtt.example.com" }, true],
    ["another port of this machine", { origin: "http://127.0.0.1:3000" }, false],
    ["another site", { origin: "https://example.com" }, false],
    ["a file or a sandbox", { origin: "null" }, false],
    ["a site that gave its name to this machine", { host: "evil.test:18083", origin: "http://evil.test:18083" }, false],
    ["an image in a page of another site", { "sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors" }, false],
    ["a link in a page of another site", { "sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate" }, true]
  ]
  it.each(rules)("%s", (_, headers, passes) => {
    const response = refusePage(request(headers), closed)
    assert.strictEqual(response?.status, passes ? undefined : 403)
  })

  it("passes if http.origins or http.hosts names it", () => {
    const origin = "https://example.com"
    for (const origins of [[origin], ["*"]]) {
      assert.isUndefined(refusePage(request({ origin }), { origins, hosts: [] }))
      const response = withOrigin(request({ origin }), new Response(), { origins, hosts: [] })
      assert.strictEqual(response.headers.get("access-control-allow-origin"), origin)
      assert.strictEqual(response.headers.get("vary"), "origin")
    }
    const own = request({ host: "broker.lan:18083", origin: "http://broker.lan:18083" })
    assert.isUndefined(refusePage(own, { origins: [], hosts: ["broker.lan"] }))
  })
})

describe("a host name", () => {
  it("is known if no web site can have it", () => {
    const known = (host: string) => isKnownHost(request({ host }), { origins: [], hosts: ["broker.lan"] })
    for (const host of ["localhost", "LOCALHOST:1", "a.localhost", "10.0.0.1:1", "[::1]:1", "broker.lan:1"]) {
      assert.isTrue(known(host), host)
    }
    for (const host of ["evil.test", "localhost.evil.test", "127.0.0.1.evil.test:1"]) assert.isFalse(known(host), host)
  })
})

describe.skipIf(missing !== undefined)("in a real browser", () => {
  it("only a page of an allowed origin reads and changes something", async () => {
    const browser = await Browser.start()
    const broker = await startHttpBroker()
    try {
      const { body } = await adminCall(broker, "POST", "/api/v1/keys/", { name: "shop" })
      const script = `
        const call = async (method, path, more = {}) => {
          try {
            const response = await fetch("http://127.0.0.1:${httpPort(broker)}" + path, { method, ...more })
            return response.type === "opaque" ? "opaque" : response.status
          } catch { return "blocked" }
        }
        const headers = { authorization: "Basic " + btoa("shop:${body.secret}") }
        return [
          await call("GET", "/api/v1/status"),
          await call("GET", "/api/v1/status", { headers }),
          await call("DELETE", "/api/v1/keys/shop", { headers })
        ]`
      assert.deepStrictEqual(await browser.run(script), ["blocked", "blocked", "blocked"])
      const current = broker.broker.services.settings
      await Effect.runPromise(
        broker.broker.reload({ ...current, http: { ...current.http, origins: [browser.origin] } })
      )
      assert.deepStrictEqual(await browser.run(script), [401, 200, 204])
    } finally {
      await browser.stop()
      await broker.stop()
    }
  })
})
