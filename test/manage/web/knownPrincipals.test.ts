// Clients with credentials get in, whatever others at their address do.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { connect, type Socket } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { type HttpBroker, httpPort, startHttpBroker } from "../../broker/http/httpBroker.ts"
import { adminCall } from "../../support/adminCall.ts"

const long = "boss:Xk29-fj37-Qp81-mmz4"
const viewer = "board:Lw55-hd02-Ty64-bbn9"
const short = "old:s3cret"
const publish = { method: "POST", body: `{"topic":"a","payload":"${"b".repeat(5_000)}"}` }

describe("known principals", () => {
  let broker: HttpBroker
  let folder = ""
  const sockets: Array<Socket> = []
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "emqttd-known-"))
    const keysFile = join(folder, "keys")
    writeFileSync(keysFile, `${long}\n${short}\n${viewer}:viewer\n`)
    broker = await startHttpBroker((settings) => ({
      ...settings,
      http: { ...settings.http, keysFile, maxStreams: 4, maxBodyMemory: 1024 ** 2 },
      authentication: { ...settings.authentication, links: ["users"], failuresPerAddress: 3 }
    }))
    for (const name of ["ann", "bob"]) await adminCall(broker, "POST", "/api/v1/users/", { name, password: "pencil" })
  })
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy()
    await broker.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  const statusOf = async (credentials: string) => (await broker.ask("/api/v1/publish", credentials, publish)).status
  const guess = async (name: string) => {
    for (let count = 0; count < 4; count++) await statusOf(`${name}:guess${count}`)
  }
  /** Sends the head of a request, and keeps the connection. Returns the status of the response. */
  const open = (request: string, credentials: string, body = "") =>
    new Promise<number>((resolve) => {
      const socket = connect(httpPort(broker), "127.0.0.1").on("error", () => {})
      sockets.push(socket)
      socket.once("data", (chunk) => resolve(Number(String(chunk).split(" ")[1])))
      socket.write(
        `${request} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic ${btoa(credentials)}\r\n` +
          `Content-Length: ${body.length}\r\n\r\n${body}`
      )
    })

  it("pass the pause of their address, and users that were never there do not", async () => {
    assert.strictEqual(await statusOf("ann:pencil"), 200)
    await guess("nobody")
    const statuses = await Promise.all([long, short, "ann:pencil", "bob:pencil", "boss:wrong"].map(statusOf))
    assert.deepStrictEqual(statuses, [200, 200, 200, 429, 429])
  })

  it("with a secret that can be guessed are paused by guesses for their own name", async () => {
    assert.strictEqual(await statusOf("ann:pencil"), 200)
    for (const name of ["boss", "old", "ann"]) await guess(name)
    assert.deepStrictEqual(await Promise.all([long, short, "ann:pencil"].map(statusOf)), [200, 429, 429])
  })

  it("lose their standing with their password", async () => {
    assert.strictEqual(await statusOf("ann:pencil"), 200)
    await adminCall(broker, "DELETE", "/api/v1/users/ann")
    await guess("nobody")
    assert.deepStrictEqual([await statusOf("ann:pencil"), await statusOf("ann:pencil")], [401, 429])
  })

  it("do not wait behind many checks of one wrong password", async () => {
    const { counters } = broker.broker.services
    const before = counters.password_checks_total
    const statuses = await Promise.all(Array.from({ length: 30 }, () => statusOf("bob:wrong")))
    assert.deepStrictEqual(new Set(statuses), new Set([401]))
    assert.isBelow(counters.password_checks_total - before, 10)
  })

  it("publish while a stranger holds the memory for bodies", async () => {
    // An administrator has a reserve, so only the user has to displace the stranger.
    assert.strictEqual(await statusOf("ann:pencil"), 200)
    const socket = connect(httpPort(broker), "127.0.0.1").on("error", () => {})
    sockets.push(socket)
    const refused = new Promise((resolve) => socket.once("data", resolve))
    socket.write(`POST /x HTTP/1.1\r\nHost: a\r\nContent-Length: ${1024 ** 2}\r\n\r\n${"x".repeat(1024 ** 2 - 1)}`)
    let isRefused = false
    void refused.then(() => isRefused = true)
    do assert.deepStrictEqual([await statusOf(long), await statusOf("ann:pencil")], [200, 200])
    while (!isRefused)
    assert.include(String(await refused), "http.max_body_memory")
  })

  it.each([
    ["streams", "GET /api/v1/messages?topic=a", "ann:pencil", "", [200, 200, 200, 200, 503]],
    ["dashboards", "POST /dashboard/live", viewer, `["status"]`, [200, 200, 200, 200, 503]],
    ["traces", "GET /api/v1/trace?client=a", viewer, "", [...Array<number>(8).fill(200), 409]]
  ])("have a share of the %s", async (_, request, credentials, body, expected) => {
    for (const status of expected) assert.strictEqual(await open(request, credentials, body), status)
    assert.strictEqual(await open(request, long, body), 200)
  })
})
