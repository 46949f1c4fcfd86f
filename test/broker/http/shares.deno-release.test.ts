// No principal of an HTTP server can use up a limit that all have in common.
import { assert, describe, it } from "@effect/vitest"
import {
  admitsPrincipal,
  admitsStrangers,
  admitsWithin,
  type LimitedPrincipal
} from "../../../src/broker/http/principalLimits.ts"
import { Strangers } from "../../../src/broker/http/Slots.ts"
import { Tally } from "../../../src/metrics/ledger/Tally.ts"
import { type Client, statusOf, type TestServer, withServer } from "./TestServer.ts"

const head = (principal: string, more = "", path = "/") =>
  `POST ${path} HTTP/1.1\r\nHost: a\r\n${principal === "" ? "" : `X-Principal: ${principal}\r\n`}${more}\r\n`
const halfBody = (principal: string, bytes: number) =>
  head(principal, `Content-Length: ${bytes + 1}\r\n`) + "x".repeat(bytes)
const whole = (principal: string, bytes = 0) =>
  head(principal, `Connection: close\r\nContent-Length: ${bytes}\r\n`) + "x".repeat(bytes)
const until = async (isTrue: () => boolean): Promise<void> => {
  while (!isTrue()) await new Promise((resolve) => setTimeout(resolve, 2))
}
const sent = async (server: TestServer, text: string): Promise<Client> => {
  const client = await server.client()
  client.write(text)
  return client
}

/** Requests to /slow never get a response. */
const slowOrOk = () => {
  const state = { slow: 0 }
  const handler = (request: Request) =>
    request.url.endsWith("/slow") ? new Promise<Response>(() => state.slow++) : Promise.resolve(new Response("ok"))
  return { state, handler }
}

describe("a share", () => {
  /** Five viewers and then an administrator take what they can. */
  const taken = (admits: (tally: Tally<string>, principal: LimitedPrincipal) => boolean) => {
    const tally = new Tally<string>()
    return [..."abcdeZ"].map((name) => {
      while (admits(tally, { name, role: name === "Z" ? "administrator" : "viewer" })) tally.add(name, 1)
      return tally.of(name)
    })
  }

  it.each([
    [100, [100, 5, 3, 1, 1, 10], [90, 5, 3, 1, 1, 10]],
    [2, [2, 1, 0, 0, 0, 2], [1, 1, 0, 0, 0, 2]],
    [0, [0, 0, 0, 0, 0, 0], [0, 0, 0, 0, 0, 0]]
  ])("of a limit of %i", (limit, streams, connections) => {
    assert.deepStrictEqual(taken((tally, principal) => admitsPrincipal(tally, principal, limit)), streams)
    assert.deepStrictEqual(taken((tally, principal) => admitsWithin(tally, principal, { limit })), connections)
  })

  it("of strangers is half of what the others have left", () =>
    assert.deepStrictEqual(taken((tally, { name }) => admitsStrangers(tally, name, { limit: 16 })), [8, 4, 2, 1, 1, 0]))
})

it("a network with many strangers displaces its own, and another network displaces the oldest", () => {
  const strangers = new Strangers<string>()
  for (const one of ["a1", "b1", "b2", "b3"]) strangers.add(one, one.charAt(0))
  assert.strictEqual(strangers.firstToGo("b", () => true), "b1")
  assert.strictEqual(strangers.firstToGo("c", () => true), "a1")
})

describe("the memory for bodies", () => {
  const limits = { maxBodyBytes: 1_000, maxBodyMemoryBytes: 4_000 }

  it("holds no extensions of chunks, and these count towards the size of the body", () =>
    withServer(slowOrOk().handler, async (server) => {
      const chunk = `1;${"e".repeat(300)}\r\nx\r\n`
      const client = await sent(server, head("", "Transfer-Encoding: chunked\r\n") + chunk.repeat(3))
      await until(() => server.server.heldBytes >= 3)
      assert.strictEqual(server.server.heldBytes, 3)
      client.write(chunk)
      assert.strictEqual(statusOf(await client.closed), 413)
    }, limits))

  it("is taken from the oldest stranger, for known principals and for other strangers", () =>
    withServer(slowOrOk().handler, async (server) => {
      for (const principal of ["shop", ""]) {
        const stranger = await sent(server, halfBody("", 999))
        await until(() => server.server.heldBytes === 999)
        assert.strictEqual(statusOf(await server.ask(whole(principal, 900))), 200)
        assert.match(await stranger.closed, /^HTTP\/1.1 503[^]*http\.max_body_memory/)
      }
    }, { maxBodyBytes: 1_000, maxBodyMemoryBytes: 1_000 }))

  it("stays with a known principal, which gets only its share", () =>
    withServer(slowOrOk().handler, async (server) => {
      const first = await sent(server, halfBody("shop", 999))
      for (let count = 0; count < 2; count++) await sent(server, halfBody("shop", 999))
      await until(() => server.server.heldBytes === 2_997)
      assert.include(await server.ask(halfBody("shop", 999)), "this principal has used its share")
      for (let count = 0; count < 5; count++) await sent(server, halfBody("", 999))
      await until(() => server.refused.length === 5)
      assert.strictEqual(statusOf(await server.ask(whole("other", 900))), 200)
      first.write("x")
      assert.strictEqual(statusOf(await first.until(/ok$/)), 200)
    }, limits))
})

describe("the requests at the same time", () => {
  it.each([["a known principal", "hog", ""], ["strangers with passwords", "", "Authorization: Basic YTpi\r\n"]])(
    "are not used up by %s",
    (_, principal, more) => {
      const { handler, state } = slowOrOk()
      return withServer(handler, async (server) => {
        for (let count = 0; count < 8; count++) await sent(server, head(principal, more, "/slow"))
        await until(() => state.slow + server.refused.length === 8)
        assert.strictEqual(statusOf(await server.ask(whole("shop"))), 200)
        assert.strictEqual(statusOf(await server.ask(whole(""))), 200)
      }, { maxRequests: 8 })
    }
  )
})

describe("the connections", () => {
  it("of a known principal stay while strangers come, between two requests and during one", () =>
    withServer(slowOrOk().handler, async (server) => {
      const idle = await sent(server, head("shop"))
      await idle.until(/ok$/)
      const uploading = await sent(server, halfBody("shop", 10))
      await until(() => server.server.heldBytes === 10)
      for (let count = 0; count < 20; count++) await server.client()
      await until(() => server.crowded === 14)
      idle.write(head("shop"))
      uploading.write("x")
      for (const client of [idle, uploading]) assert.strictEqual(statusOf(await client.until(/ok$/)), 200)
    }, { maxConnections: 8 }))

  it("of a stranger that does not read its response make room", () =>
    withServer(
      (request) => Promise.resolve(new Response(request.url.endsWith("/large") ? new Uint8Array(30_000_000) : "ok")),
      async (server) => {
        const stranger = await server.client()
        stranger.socket.pause()
        stranger.write(head("", "", "/large"))
        await until(() => [...server.timers].some(({ millis }) => millis === 70_000))
        assert.strictEqual(statusOf(await server.ask(whole(""))), 200)
      },
      { maxConnections: 1, sendMillis: 70_000 }
    ))

  it("let an administrator in when many principals keep all of them busy", () => {
    const { handler, state } = slowOrOk()
    return withServer(handler, async (server) => {
      for (const principal of "abcd") await sent(server, head(principal, "", "/slow"))
      await until(() => state.slow === 4)
      assert.strictEqual(statusOf(await server.ask(whole("e"))), 503)
      assert.strictEqual(statusOf(await server.ask(whole(""))), 503)
      assert.strictEqual(statusOf(await server.ask(whole("boss/administrator", 10))), 200)
    }, { maxConnections: 4, maxRequests: 4 })
  })
})
