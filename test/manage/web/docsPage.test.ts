// The page /docs: it shows every operation, runs and loads nothing, and turns no value into HTML.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { request } from "node:http"
import { html } from "../../../src/manage/web/htmlPage.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"

describe("/docs", () => {
  let broker: HttpBroker
  beforeAll(async () => {
    broker = await startHttpBroker((settings) => ({
      ...settings,
      http: { ...settings.http, hosts: ["broker.example"] }
    }))
  })
  afterAll(() => broker.stop())

  /** fetch does not let a caller choose the Host header. */
  const statusFor = (host: string, path: string): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const asked = request(`${broker.url}${path}`, { headers: { host }, agent: false }, (response) => {
        response.resume()
        resolve(response.statusCode)
      })
      asked.on("error", reject)
      asked.end()
    })

  it("shows every operation with an example, without credentials", async () => {
    const response = await fetch(`${broker.url}/docs`)
    const text = await response.text()
    const { paths } = await (await fetch(`${broker.url}/openapi.json`)).json()
    for (const { operationId } of Object.values(paths).flatMap((methods) => Object.values(methods as object))) {
      assert.include(text, `id="${operationId}"`)
    }
    assert.include(text, `curl -u KEY:SECRET &#39;${broker.url}/api/v1/status&#39;`)
    assert.match(response.headers.get("content-security-policy") ?? "", /^default-src 'none'; style-src 'sha256-/)
    assert.notMatch(text, /<script|src=|@import|url\(/i)
  })

  it("responds under known host names only, because other pages could give their name to this address", async () => {
    for (const path of ["/docs", "/openapi.json"]) {
      assert.strictEqual(await statusFor("broker.example:80", path), 200)
      assert.strictEqual(await statusFor("other.example", path), 403)
    }
  })

  it("escapes values in text and attributes", () => {
    const value = `<img src="x" onerror='a&b'>`
    const safe = "&lt;img src=&quot;x&quot; onerror=&#39;a&amp;b&#39;&gt;"
    assert.strictEqual(html`<a id="${value}">${value}</a>`.text, `<a id="${safe}">${safe}</a>`)
  })
})
