// The dashboard in Chromium behind nginx, with the settings of docs/reference/proxy-login.md. A mock stands in for the
// login service: its cookie is the name and the groups.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import { createServer } from "node:http"
import * as path from "node:path"
import { projectRoot } from "../support/brokerCommand.ts"
import { freePort } from "../support/freePort.ts"
import { FreshNode } from "./FreshNode.ts"
import { nginxMissing, startNginx } from "./nginx.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const manual = fs.readFileSync(path.join(projectRoot, "docs/reference/proxy-login.md"), "utf8")
const block = (kind: string): string => manual.split("```" + kind)[1]!.split("```")[0]!

it("the person whom nginx names uses the dashboard, and other pages cannot", patient, async (context) => {
  context.skip((chromiumMissing ?? nginxMissing) !== undefined, chromiumMissing ?? nginxMissing)
  const [node, browser, port] = [await FreshNode.make(), await startBrowser(), await freePort(2)]
  const service = createServer(({ headers, url }, response) => {
    if (url === "/other") return void response.setHeader("content-type", "text/html").end("<p>Another page</p>")
    const [, name, groups = ""] = /person=([^|]+)\|(\w*)/.exec(headers.cookie ?? "") ?? []
    const location = `http://127.0.0.1:${port + 1}/other?from=${headers["x-forwarded-for"]}`
    if (name === undefined) return void response.writeHead(401, { location }).end()
    const user = Buffer.from(decodeURIComponent(name))
    response.socket?.end(`HTTP/1.0 200 OK\r\nRemote-User: ${user}\r\nRemote-Groups: ${groups}\r\n\r\n`)
  }).listen(port + 1, "127.0.0.1")
  context.onTestFinished(() => Promise.all([browser.close(), node.remove(), service.close()]))
  const settings = `http.origins = ["*"]\n${block("toml").replace("18084", String(port))}`
  fs.writeFileSync(path.join(node.folder, "emqttd.toml"), settings)
  await node.start([...node.portFlags, "--config", "emqttd.toml", "--workers", "2"])
  const location = block("nginx").replace("18084", String(port)).replace("9091", String(port + 1))
  const nginx = await startNginx(node, location)
  context.onTestFinished(nginx.stop)

  const stranger = await fetch(`${nginx.url}/`, { redirect: "manual", headers: { "x-forwarded-for": "10.0.0.1" } })
  assert.strictEqual(stranger.status, 302)
  assert.strictEqual(stranger.headers.get("location"), `http://127.0.0.1:${port + 1}/other?from=127.0.0.1`)

  // The browser claims a group of its own in each request.
  const ui = await openPage(browser, nginx.url, "about:blank", { extraHTTPHeaders: { "Remote-Groups": "ops" } })
  const become = async (name: string, groups: string) => {
    await ui.page.context().addCookies([{
      name: "person",
      value: `${encodeURIComponent(name)}|${groups}`,
      url: nginx.url
    }])
    await ui.reopen(`${nginx.url}/`)
  }
  await become("eve", "")
  await ui.sees(`The proxy names "eve" with the groups [], who has no role`)
  await ui.sees("Use an API key")
  await become("bob", "staff")
  await ui.sees("bob · viewer", ui.page.getByRole("navigation"))

  await become("Zoë", "ops")
  await ui.sees("Zoë · administrator", ui.page.getByRole("navigation"))
  assert.strictEqual(await ui.page.getByRole("button", { name: "Log out" }).count(), 0)
  await ui.open("Access", "Accounts")
  await ui.press("Add account")
  await ui.confirm("Add account", { Name: "wall", Password: "on the wall" })
  assert.match(await node.ask("log", "audit"), /proxy Zoë/)
  const opensSocket = () =>
    ui.page.evaluate(`new Promise((resolve) => {
      const socket = new WebSocket("${nginx.url.replace("http", "ws")}/dashboard/mqtt?listener=tcp", ["mqtt"])
      socket.onopen = () => resolve(true)
      socket.onerror = () => resolve(false)
    })`)
  assert.isTrue(await opensSocket())
  await ui.open("Try it")
  await ui.press("Connect")
  await ui.page.getByRole("button", { name: "Disconnect", exact: true }).waitFor()
  ui.checkErrors()

  // This page is on the same host, so the browser adds the proxy's cookie to its requests.
  await ui.reopen(`http://127.0.0.1:${port + 1}/other`)
  await ui.sees("Another page")
  const refused = ui.page.waitForResponse((one) => one.url().endsWith("/publish"))
  await ui.page.evaluate(`void fetch("${nginx.url}/api/v1/publish", {
    method: "POST", mode: "no-cors", credentials: "include", body: '{"topic":"a","payload":"b"}'
  }).catch(() => {})`)
  assert.strictEqual((await refused).status(), 403)
  assert.isFalse(await opensSocket())
})
