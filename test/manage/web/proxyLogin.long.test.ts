// A trusted proxy names the person in a header. The requests are written byte by byte, as a proxy sends them.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { onTestFinished, vi } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { type HttpBroker, httpPort, startHttpBroker } from "../../broker/http/httpBroker.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"

const proxy = {
  login_header: "Remote-User",
  login_groups_header: "Remote-Groups",
  login_proxies: ["127.0.0.1"],
  login_administrators: ["ann", "Zoë à", "group:ops", "group:Süd"],
  login_viewers: ["bob", "group:staff"]
}

const withProxy = (changes: object = {}, http = "") =>
  fromToml(
    `listeners.ws.enabled = false\n[http]\n${http}\n[http_listeners.proxy]\nport = 0\n` +
      Object.entries({ ...proxy, ...changes }).map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`).join("")
  )

const start = async (...args: Parameters<typeof withProxy>) => {
  const broker = await startHttpBroker(withProxy(...args))
  onTestFinished(() => broker.stop())
  return broker
}

type Line = string | Buffer

const open = (broker: HttpBroker, request: string, lines: ReadonlyArray<Line>, listener = "http_listeners.proxy") => {
  const socket = connect(httpPort(broker, listener), "127.0.0.1").on("error", () => {})
  const host = lines.some((line) => String(line).startsWith("Host:")) ? [] : ["Host: localhost"]
  for (const line of [`${request} HTTP/1.0`, ...host, ...lines, ""]) {
    socket.write(Buffer.concat([Buffer.from(line), Buffer.from("\r\n")]))
  }
  return socket
}

const ask = async (...args: Parameters<typeof open>) => {
  const text = Buffer.concat(await open(...args).toArray()).toString()
  return { status: Number(text.split(" ")[1]), body: JSON.parse(text.split("\r\n\r\n")[1] || "{}") }
}

/** Returns the principal and its role, or the refusal. */
const whoIs = async (broker: HttpBroker, ...lines: ReadonlyArray<Line>): Promise<string> => {
  const { body, status } = await ask(broker, "GET /dashboard/login", lines)
  return status === 200 ? `${body.name}: ${body.role}` : `${status} ${body.message}`
}

describe("a login by proxy", () => {
  it("gives the role of a name or of a group, and nothing without a match", async () => {
    const broker = await start()
    const roles: ReadonlyArray<readonly [string, string, string | RegExp]> = [
      ["ann", "", "proxy ann: administrator"],
      ["bob", "", "proxy bob: viewer"],
      ["bob", "staff, ops", "proxy bob: administrator"],
      ["eve", "a,staff", "proxy eve: viewer"],
      ["Zoë à", "", "proxy Zoë à: administrator"],
      ["李", "Süd", "proxy 李: administrator"],
      ["Ann", "ann,ops2,*", /^401 The proxy names "Ann" with the groups \["ann","ops2","\*"\], who has no role/],
      ["group:ops", "", /^401 .* no role/],
      ["ann, eve", "", /^401 .* no role/],
      ["=?utf-8?q?ann?=", "", /^401 .* no role/],
      ["\uFEFFann", "", /^401 .* no role/],
      ["a\u001Bb", "ops", /^401 .* no control characters/],
      ["a".repeat(257), "ops", /^401 .* 1 to 256 characters/],
      ["", "ops", /^401 This request needs credentials/]
    ]
    for (const [name, groups, expected] of roles) {
      const found = await whoIs(broker, `Remote-User: ${name}`, `Remote-Groups: ${groups}`)
      if (typeof expected === "string") assert.strictEqual(found, expected)
      else assert.match(found, expected)
    }
    assert.match(await whoIs(broker, Buffer.from("Remote-User: Zoë à", "latin1")), /^401 .* is not UTF-8/)
  })

  it("reads Tailscale's encoding, and gives everybody the role of *", async () => {
    const broker = await start({ login_header: "Tailscale-User-Login", login_viewers: ["*"] })
    const encoded = "=?utf-8?q?Zo=C3=AB_?= =?utf-8?q?=C3=A0?="
    assert.strictEqual(await whoIs(broker, `Tailscale-User-Login: ${encoded}`), "proxy Zoë à: administrator")
    assert.strictEqual(await whoIs(broker, "Tailscale-User-Login: eve"), "proxy eve: viewer")
    assert.match(await whoIs(broker), /^401/)
  })

  it("reads the file of administrators for each request, and trusts nobody without it", async () => {
    const folder = fs.mkdtempSync(`${tmpdir()}/emqttd-proxy-`)
    onTestFinished(() => fs.rmSync(folder, { recursive: true }))
    const file = `${folder}/administrators`
    const broker = await start({ login_administrators: [], login_administrators_file: file })
    assert.match(await whoIs(broker, "Remote-User: eve"), /^401 .* cannot be checked.*ENOENT/)
    assert.strictEqual(await whoIs(broker, "Remote-User: bob"), "proxy bob: viewer")
    fs.writeFileSync(file, "\uFEFFeve\r\n*\r\ngroup:ops\r\n")
    assert.strictEqual(await whoIs(broker, "Remote-User: eve"), "proxy eve: administrator")
    assert.match(await whoIs(broker, "Remote-User: ann", "Remote-Groups: ops"), /^401 .* no role/)
    fs.writeFileSync(file, "")
    assert.match(await whoIs(broker, "Remote-User: eve"), /^401 .* no role/)
  })

  it("counts under each host name with hosts = *", async () => {
    const broker = await start({}, `hosts = ["*"]`)
    assert.strictEqual(await whoIs(broker, "Host: any.example", "Remote-User: ann"), "proxy ann: administrator")
  })

  it("counts only on its listener, and from a listed peer whatever the headers claim", async () => {
    const broker = await start()
    assert.strictEqual((await ask(broker, "GET /api/v1/status", ["Remote-User: ann"], "http")).status, 401)
    const claims = ["X-Forwarded-For: 10.1.2.3", "X-Real-IP: 10.1.2.3", "Forwarded: for=10.1.2.3"]
    assert.strictEqual(await whoIs(broker, "Remote-User: ann", ...claims), "proxy ann: administrator")
    const other = await start({ login_proxies: ["10.0.0.0/8"], trust_forwarded_for: true })
    assert.strictEqual(
      await whoIs(other, "Remote-User: ann", ...claims),
      "401 The header Remote-User does not count, because 127.0.0.1 is not in http_listeners.proxy.login_proxies."
    )
    assert.strictEqual(other.broker.services.counters.http_proxy_logins_refused_total, 1)
  })

  it("refuses a repeated header, and raises an alert", async () => {
    const broker = await start()
    assert.match(await whoIs(broker, "Remote-User: ann", "remote-user: bob"), /^401 .*Remote-User came more than once/)
    assert.match(await whoIs(broker, "Remote-User:", "Remote-User: ann"), /^401 .*came more than once/)
    assert.match(await whoIs(broker, "Remote-User: bob", "Remote-Groups: ops", "Remote-Groups:"), /^401 .*Groups came/)
    assert.include(JSON.stringify(await adminCall(broker, "GET", "/api/v1/alerts")), "passes on the login headers")
  })

  it("counts for no page of another site, and for no change without a page", async () => {
    const broker = await start({}, `origins = ["*"]\nhosts = ["broker.lan"]`)
    const statusOf = async (request: string, ...lines: ReadonlyArray<string>) =>
      (await ask(broker, request, ["Remote-User: ann", ...lines])).status
    const change = "DELETE /api/v1/users/nobody"
    assert.strictEqual(await statusOf(change, "Origin: http://localhost"), 404)
    assert.strictEqual(await statusOf(change), 403)
    assert.strictEqual(await statusOf(change, "Origin: http://localhost:81"), 403)
    assert.strictEqual(await statusOf(change, "Origin: http://localhost", "X-Forwarded-Proto: https"), 403)
    assert.strictEqual(await statusOf(change, "Origin: http://localhost", "Sec-Fetch-Site: cross-site"), 403)
    assert.strictEqual(await statusOf("GET /dashboard/mqtt", "Upgrade: websocket"), 403)
    const read = "GET /api/v1/status"
    assert.strictEqual(await statusOf(read, "Origin: https://other.example"), 403)
    assert.strictEqual(await statusOf(read, "Host: rebound.example", "X-Forwarded-Proto: https"), 403)
    assert.strictEqual(await statusOf(read, "Host: with-https.example", "Sec-Fetch-Site: same-origin"), 200)
    assert.strictEqual(await statusOf(read, "Host: broker.lan"), 200)
  })

  it("gives way to the header Authorization, and says so", async () => {
    const broker = await start()
    const refusal = await whoIs(broker, "Remote-User: ann", `Authorization: Basic ${btoa("ann:of-the-proxy")}`)
    assert.match(refusal, /^401 .* takes precedence over the login by proxy/)
  })

  it("loses its streams with its role, and after 15 minutes", async () => {
    const [reloaded, aged] = [await start(), await start()]
    const streams = [reloaded, aged].map((one) => open(one, "GET /api/v1/messages?topic=a", ["Remote-User: ann"]))
    const begun = streams.map((one) => new Promise((resolve) => one.once("data", resolve)))
    for (const head of await Promise.all(begun)) assert.match(String(head), /^HTTP\/1.. 200/)
    const [first, second] = streams.map((one) => new Promise((resolve) => one.once("close", resolve)))
    const { broker } = reloaded
    await Effect.runPromise(broker.nodeSettings.reload(withProxy({ login_administrators: [] })(broker.currentSettings)))
    await first
    assert.isFalse(streams[1]?.destroyed)
    const now = performance.now.bind(performance)
    const later = vi.spyOn(performance, "now").mockImplementation(() => now() + 15 * 60_000)
    onTestFinished(() => later.mockRestore())
    await second
  })

  it.each([
    [{ login_proxies: [] }, /emqttd\.toml:\d+.*login_proxies: missing/],
    [{ login_proxies: ["::/0"] }, /lets every client name any person/],
    [{ login_header: "" }, /login_header: missing/],
    [{ login_header: "Remote User" }, /expected a header/],
    [{ login_groups_header: "" }, /login_groups_header: missing/],
    [{ login_administrators: [], login_viewers: [] }, /nobody gets a role/],
    [{ proxy_protocol: true }, /a PROXY header can claim any address/]
  ])("is refused with the settings %j", (changes, expected) => {
    assert.throws(() => withProxy(changes)(defaultSettings), expected)
  })
})
