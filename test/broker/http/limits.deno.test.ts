// What the HTTP server does with clients that are slow, many, or gone.
import { assert, describe, it } from "@effect/vitest"
import { statusOf, withServer } from "./TestServer.ts"

const get = (path = "/") => `GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`
const ok = () => Promise.resolve(new Response("ok"))
const until = async (isTrue: () => boolean): Promise<void> => {
  while (!isTrue()) await new Promise((resolve) => setTimeout(resolve, 5))
}
const encoder = new TextEncoder()
const streamed = (source: UnderlyingDefaultSource<Uint8Array>) =>
  new Response(new ReadableStream(source), {
    headers: { "content-type": "text/event-stream", "transfer-encoding": "chunked" }
  })

describe("time limits", () => {
  it("a half request gets 408, with the name of the setting", () =>
    withServer(ok, async (server) => {
      for (const half of ["GET / HT", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nabc"]) {
        const client = await server.client()
        client.write(half)
        // The test ends the time itself. A real timer could fire before the first byte is there.
        const begun = () => [...server.timers].find(({ millis, timed }) => millis === 600_000 && timed.hasBegun)
        await until(() => begun() !== undefined)
        begun().timed.onTimer()
        const response = await client.closed
        assert.strictEqual(statusOf(response), 408)
        assert.include(response, "http.request_timeout")
      }
    }, { requestMillis: 600_000 }))

  it("an idle connection is closed without a response", () =>
    withServer(ok, async (server) => {
      const client = await server.client()
      client.write(get())
      await client.until(/ok$/)
      assert.strictEqual(await client.closed, "")
    }, { idleMillis: 50 }))

  it("a client that does not read a long response loses its connection, and the response is not kept in memory", () => {
    let sent = 0
    let isCancelled = false
    const handler = () =>
      Promise.resolve(streamed({
        pull: (controller) => {
          sent += 100_000
          controller.enqueue(new Uint8Array(100_000))
        },
        cancel: () => void (isCancelled = true)
      }))
    return withServer(handler, async (server) => {
      const client = await server.client()
      client.socket.pause()
      client.write(get())
      await until(() => isCancelled)
      // The buffers of the kernel take some megabytes.
      assert.isBelow(sent, 50_000_000)
      assert.strictEqual(server.server.size, 0)
    }, { sendMillis: 200 })
  })
})

describe("a streamed response", () => {
  it("arrives while it goes on, and ends when the client goes", () => {
    let controller: ReadableStreamDefaultController<Uint8Array> | undefined
    let isCancelled = false
    let signal: AbortSignal | undefined
    const handler = (request: Request) => {
      signal = request.signal
      return Promise.resolve(streamed({
        start: (given) => void (controller = given),
        cancel: () => void (isCancelled = true)
      }))
    }
    return withServer(handler, async (server) => {
      const client = await server.client()
      client.write(get())
      await client.until(/\r\n\r\n/)
      controller?.enqueue(encoder.encode("data: 1\n\n"))
      assert.strictEqual(await client.until(/\n\n\r\n/), "9\r\ndata: 1\n\n\r\n")
      client.socket.destroy()
      await until(() => isCancelled && server.server.size === 0)
      assert.isTrue(signal?.aborted)
    })
  })

  it("that fails does not look complete", () => {
    const handler = () =>
      Promise.resolve(streamed({
        start: (controller) => controller.enqueue(encoder.encode("half")),
        pull: () => Promise.reject(new Error("the source has gone"))
      }))
    return withServer(handler, async (server) => {
      const response = await server.ask(get())
      assert.notInclude(response, "\r\n0\r\n")
    })
  })

  it("to HTTP/1.0 ends with the connection", () =>
    withServer(
      () =>
        Promise.resolve(streamed({
          start: (controller) => {
            controller.enqueue(encoder.encode("all"))
            controller.close()
          }
        })),
      async (server) => {
        assert.match(await server.ask("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n"), /\r\n\r\nall$/)
      }
    ))
})

describe("a client that goes away", () => {
  it("aborts the signal of its request, and this is no defect", () => {
    let signal: AbortSignal | undefined
    const handler = (request: Request) => {
      signal = request.signal
      return new Promise<Response>((_, reject) =>
        request.signal.addEventListener("abort", () => reject(new Error("aborted")))
      )
    }
    return withServer(handler, async (server) => {
      const client = await server.client()
      client.write(get())
      await until(() => signal !== undefined)
      client.socket.destroy()
      await until(() => signal?.aborted === true && server.server.size === 0)
      assert.deepStrictEqual(server.defects, [])
    })
  })

  it("frees the memory of its half body", () =>
    withServer(ok, async (server) => {
      const half = `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000\r\n\r\n${"x".repeat(900)}`
      for (let round = 0; round < 3; round++) {
        const client = await server.client()
        client.write(half)
        await until(() => server.server.heldBytes === 900)
        client.socket.destroy()
        await until(() => server.server.heldBytes === 0)
      }
    }, { maxBodyMemoryBytes: 1000 }))
})

describe("a handler that fails", () => {
  it("gets status 500 for its client, and the connection goes on", () =>
    withServer(
      (request) => request.url.endsWith("/bad") ? Promise.reject(new Error("secret")) : ok(),
      async (server) => {
        const client = await server.client()
        client.write(get("/bad") + get())
        const response = await client.until(/ok$/)
        assert.strictEqual(statusOf(response), 500)
        assert.notInclude(response, "secret")
        assert.strictEqual(server.defects.length, 1)
      }
    ))
})

describe("too much at the same time", () => {
  it("of requests gets 503 with Retry-After", () => {
    let release = () => {}
    const handler = () => new Promise<Response>((resolve) => (release = () => resolve(new Response("late"))))
    return withServer(handler, async (server) => {
      const first = await server.client()
      first.write(get())
      const second = await server.client()
      second.write(get())
      const response = await second.until(/\}/)
      assert.strictEqual(statusOf(response), 503)
      assert.match(response, /retry-after: 1[^]*http\.max_requests/)
      release()
      await first.until(/late$/)
    }, { maxRequests: 1 })
  })

  it("of bodies gets 503 with Retry-After", () =>
    withServer(ok, async (server) => {
      const client = await server.client()
      client.write(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2000\r\n\r\n${"x".repeat(1500)}`)
      const response = await client.closed
      assert.strictEqual(statusOf(response), 503)
      assert.match(response, /retry-after: 1[^]*http\.max_body_memory/)
      await until(() => server.server.heldBytes === 0)
    }, { maxBodyMemoryBytes: 1000 }))

  it("of connections closes the one that has waited longest", () =>
    withServer(ok, async (server) => {
      const [first, second] = [await server.client(), await server.client()]
      // After its request, the first one has waited for a shorter time than the second one.
      first.write(get())
      await first.until(/ok$/)
      const third = await server.client()
      assert.strictEqual(await second.closed, "")
      for (const client of [first, third]) {
        client.write(get())
        await client.until(/ok$/)
      }
      assert.strictEqual(server.crowded, 1)
    }, { maxConnections: 2 }))

  it("of connections gets 503 if the broker works for all others, and does not keep them", () => {
    let release = () => {}
    const handler = () => new Promise<Response>((resolve) => (release = () => resolve(new Response("late"))))
    return withServer(handler, async (server) => {
      const first = await server.client()
      first.write(get())
      await until(() => server.server.isBusy)
      const response = await (await server.client()).closed
      assert.strictEqual(statusOf(response), 503)
      assert.match(response, /retry-after: 1[^]*http\.max_connections/)
      release()
      await first.until(/late$/)
    }, { maxConnections: 1 })
  })
})

describe("a replaced server", () => {
  it("ends idle connections now, and others after their response", () => {
    let release = () => {}
    const handler = () => new Promise<Response>((resolve) => (release = () => resolve(new Response("late"))))
    return withServer(handler, async (server) => {
      const idle = await server.client()
      const busy = await server.client()
      busy.write(get())
      await until(() => server.server.isBusy)
      server.server.retire()
      assert.strictEqual(await idle.closed, "")
      release()
      assert.match(await busy.closed, /connection: close[^]*late$/)
    })
  })
})
