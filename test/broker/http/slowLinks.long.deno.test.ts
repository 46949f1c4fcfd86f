// HTTP over a slow link: the server's limits, and those of `emqttd ctl --url`.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { HttpClientRequest } from "effect/http"
import { connect } from "node:net"
import { onTestFinished } from "vitest"
import { inTime } from "../../../src/manage/ctl/askWorkers.ts"
import { overHttp } from "../../../src/manage/ctl/remoteNode.ts"
import { timeLimits } from "../../../src/manage/timeLimits.ts"
import { Relay } from "../../support/Relay.ts"
import { Client, statusOf, type TestServer, withServer } from "./TestServer.ts"

const large = "x".repeat(90_000)
const handler = async (request: Request) =>
  new Response(request.method === "GET" ? large : String((await request.text()).length))

const slowLinkTo = async ({ port }: TestServer) => {
  const relay = await Relay.start(port, { bytesPerSecond: 16_000 })
  onTestFinished(() => relay.close())
  return relay
}

const post = `POST / HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-length: ${large.length}\r\n\r\n`

describe("the HTTP server", () => {
  it("takes an upload that lasts longer than request_timeout", () =>
    withServer(handler, async (server) => {
      const client = new Client(connect((await slowLinkTo(server)).port, "127.0.0.1"))
      client.write(post + large)
      assert.match(await client.closed, /^HTTP\/1.1 200 [^]*\r\n90000$/)
    }, { requestMillis: 3_000 }))

  it("refuses a body that trickles", () =>
    withServer(handler, async (server) => {
      const client = await server.client()
      client.write(post)
      const timer = setInterval(() => client.write("x"), 20)
      onTestFinished(() => clearInterval(timer))
      assert.strictEqual(statusOf(await client.until(/\r\n\r\n/)), 408)
    }, { requestMillis: 500 }))

  it.each(["close", "keep-alive"])(
    "does not cut off the end of a download, with connection: %s",
    (connection) =>
      withServer(handler, async (server) => {
        const client = new Client(connect((await slowLinkTo(server)).port, "127.0.0.1"))
        client.write(`GET / HTTP/1.1\r\nhost: a\r\nconnection: ${connection}\r\n\r\n`)
        const received = await Promise.race([client.until(/\r\n\r\nx{90000}/), client.closed])
        assert.strictEqual(received.split("\r\n\r\n")[1]?.length, large.length)
      }, { closeMillis: 100, idleMillis: 100 })
  )
})

describe("ctl --url", () => {
  const ask = (url: string, request: HttpClientRequest.HttpClientRequest) =>
    Effect.flatMap(
      overHttp({ url, key: undefined, ca: undefined, findLogin: () => Effect.undefined }),
      (client) =>
        inTime(
          { worker: 1, socket: url },
          { ...timeLimits("GET"), clientSeconds: 3 },
          Effect.flatMap(client.execute(request), ({ text }) => text)
        )
    ).pipe(Effect.catch(({ _tag }) => Effect.succeed(_tag)), Effect.runPromise)

  it("uploads and downloads for longer than its time limit, and gives up on silence", () =>
    withServer(handler, async (server) => {
      const relay = await slowLinkTo(server)
      const url = `http://${relay.host}`
      const [down, up] = await Promise.all([
        ask(url, HttpClientRequest.get(url)),
        ask(url, HttpClientRequest.bodyText(HttpClientRequest.post(url), large))
      ])
      assert.deepStrictEqual([down.length, up], [large.length, "90000"])
      relay.stall()
      assert.strictEqual(await ask(url, HttpClientRequest.get(url)), "WorkersMissing")
    }))
})
