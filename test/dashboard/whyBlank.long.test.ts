// A dashboard that a guard keeps from loading names the setting, in Chromium and in the log.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { createServer, request as httpRequest, type RequestListener } from "node:http"
import { onTestFinished } from "vitest"
import { send } from "../support/browserLogin.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { fromToml } from "../support/fromToml.ts"
import { startHttpBroker } from "../support/httpBroker.ts"
import { patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const start = async (flags: Readonly<Record<string, string>> = {}) => {
  const broker = await startHttpBroker(fromToml("", flags))
  onTestFinished(broker.stop)
  const logs = (pattern: RegExp) => eventually(String(pattern), () => broker.lines.some((line) => pattern.test(line)))
  return { ...broker, logs, port: new URL(broker.url).port }
}

const serve = async (respond: RequestListener) => {
  const [server, port] = [createServer(respond), await freePort()]
  onTestFinished(() => void server.close().closeAllConnections())
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve))
  return `http://127.0.0.1:${port}/`
}

describe.skipIf(chromiumMissing !== undefined)("in Chromium", patient, () => {
  let browser
  beforeAll(async () => void (browser = await startBrowser()))
  afterAll(() => browser?.close())
  const open = async (url: string) => {
    const page = await browser.newPage()
    onTestFinished(() => page.close())
    await page.goto(url)
    return page
  }

  it("an unknown host name names http.hosts, and a page that loads has no such text", async () => {
    const { logs, port, url } = await start()
    await (await open(`http://broker.test:${port}/`)).getByText("http.hosts").waitFor()
    await logs(/http\.hosts.*broker\.test/)
    const working = await open(url)
    await working.getByText("Use an API key").waitFor()
    assert.strictEqual(await working.getByText("has not loaded").count(), 0)
  })

  it("a proxy that changes the host names http.origins", async () => {
    const { logs, port, url } = await start()
    const proxy = await serve(({ headers, url: path }, response) => {
      httpRequest(`${url}${path}`, { headers: { ...headers, host: `127.0.0.1:${port}` } }, (given) => {
        given.pipe(response.writeHead(given.statusCode ?? 502, given.headers))
      }).end()
    })
    await (await open(proxy)).getByText("http.origins").waitFor()
    await logs(/http\.origins/)
  })

  it("a frame names http.frame_ancestors", async () => {
    const { logs, url } = await start()
    const parent = await serve((_, response) =>
      response.setHeader("content-type", "text/html").end(`<iframe src="${url}/"></iframe>`)
    )
    await (await open(parent)).frameLocator("iframe").getByText("http.frame_ancestors").waitFor()
    await logs(/http\.frame_ancestors/)
  })
})

it("a host name stays text, and many names make one line of the log", async () => {
  const { lines, url } = await start()
  assert.include((await send("GET", `${url}/`, { host: "<b>x" })).text, "<code>&lt;b&gt;x</code>")
  for (const host of ["a.test", "b.test", "c.test"]) {
    assert.strictEqual((await send("GET", `${url}/dashboard/page.js`, { host, origin: `http://${host}` })).status, 403)
  }
  assert.lengthOf(lines.filter((line) => line.includes("http.hosts")), 1)
})

it("the log names a frame of a site that is not listed", async () => {
  const { logs, url } = await start({ "http.frame_ancestors": "self" })
  await send("GET", `${url}/`, {
    "sec-fetch-dest": "iframe",
    "sec-fetch-site": "cross-site",
    referer: "https://a.test/"
  })
  await logs(/http\.frame_ancestors/)
})

it("the log names an address outside of http.allow", async () => {
  const { logs, url } = await start({ "http.allow": "192.0.2.1" })
  assert.isFalse(await send("GET", `${url}/`, {}).then(() => true, () => false))
  await logs(/127\.0\.0\.1.*http\.allow/)
})
