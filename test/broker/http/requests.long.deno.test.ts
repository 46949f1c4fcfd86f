// What the HTTP server reads: whole, half, wrong and pipelined requests, with and without bodies.
import { assert, describe, it } from "@effect/vitest"
import { needs } from "../../support/applicable.ts"
import { curl } from "./curl.ts"
import { statusOf, withServer } from "./TestServer.ts"

const echo = async (request: Request): Promise<Response> => {
  const { pathname, search } = new URL(request.url)
  return Response.json({ method: request.method, path: pathname + search, body: await request.text() })
}

const head = (line: string, ...headers: ReadonlyArray<string>) =>
  [`${line} HTTP/1.1`, "Host: localhost", ...headers, "", ""].join("\r\n")

describe("a request", () => {
  it("arrives with method, path and body, also byte by byte", () =>
    withServer(echo, async (server) => {
      const client = await server.client()
      client.socket.setNoDelay(true)
      for (const byte of `${head("POST /a?b=c", "Content-Length: 2")}hi`) {
        client.write(byte)
        await new Promise((resolve) => setImmediate(resolve))
      }
      assert.include(await client.until(/\}$/), `{"method":"POST","path":"/a?b=c","body":"hi"}`)
    }))

  it("may have a body in chunks, with extensions and trailers", () =>
    withServer(echo, async (server) => {
      const client = await server.client()
      client.write(head("POST /", "Transfer-Encoding: chunked"))
      client.write("3;x=y\r\nabc\r\n")
      client.write("2\r\nde\r\n0\r\nChecksum: 1\r\n\r\n")
      assert.include(await client.until(/\}$/), `"body":"abcde"`)
      client.write(head("GET /next"))
      assert.include(await client.until(/\}$/), `"/next"`)
    }))

  it("gets a response in its turn if several were sent at once", () =>
    withServer(async (request) => {
      // The first response takes longest.
      if (request.url.endsWith("/1")) await new Promise((resolve) => setTimeout(resolve, 20))
      return echo(request)
    }, async (server) => {
      const response = await server.ask(
        `${head("GET /1")}${head("POST /2", "Content-Length: 1")}x${head("GET /3", "Connection: close")}`
      )
      assert.deepStrictEqual([...response.matchAll(/"path":"(.*?)"/g)].map(([, path]) => path), ["/1", "/2", "/3"])
    }))

  it("of HTTP/1.0 ends its connection, unless the client wants to keep it", () =>
    withServer(echo, async (server) => {
      assert.include(await server.ask("GET /old HTTP/1.0\r\n\r\n"), "connection: close")
      const client = await server.client()
      client.write("GET /old HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
      assert.include(await client.until(/\}$/), "connection: keep-alive")
      client.write("GET /older HTTP/1.0\r\n\r\n")
      assert.include(await client.closed, "/older")
    }))

  it("with HEAD gets the headers of GET and no body, also of a stream that never ends", () => {
    let isCancelled = false
    const handler = (request: Request) =>
      request.url.endsWith("/stream")
        ? Promise.resolve(
          new Response(new ReadableStream({ cancel: () => void (isCancelled = true) }), {
            headers: { "transfer-encoding": "chunked" }
          })
        )
        : Promise.resolve(new Response("12345"))
    return withServer(handler, async (server) => {
      const response = await server.ask(`${head("HEAD /stream")}${head("HEAD /", "Connection: close")}`)
      assert.match(
        response,
        /^HTTP\/1\.1 200 OK\r\n[^]*?\r\n\r\nHTTP\/1\.1 200 OK\r\n[^]*content-length: 5\r\n[^]*\r\n\r\n$/
      )
      assert.isTrue(isCancelled)
    })
  })

  it("with Expect: 100-continue is asked for its body, unless the body is too large", () =>
    withServer(echo, async (server) => {
      const client = await server.client()
      client.write(head("POST /", "Content-Length: 2", "Expect: 100-continue"))
      assert.strictEqual(await client.until(/\r\n\r\n/), "HTTP/1.1 100 Continue\r\n\r\n")
      client.write("ok")
      assert.include(await client.until(/\}$/), `"body":"ok"`)
      client.write(head("POST /", "Content-Length: 200000", "Expect: 100-continue"))
      assert.strictEqual(statusOf(await client.until(/\r\n\r\n/)), 413)
    }))

  it(
    "of curl gets a response: GET, an upload of unknown length, two on one connection",
    needs("curl"),
    () =>
      withServer(echo, async ({ port }) => {
        const url = `http://127.0.0.1:${port}`
        assert.include(await curl(`${url}/a`), `"path":"/a"`)
        assert.include(await curl("-H", "Transfer-Encoding: chunked", "-d", "text", url), `"body":"text"`)
        const responses = await curl("--write-out", " connects: %{num_connects} ", `${url}/1`, `${url}/2`)
        assert.match(responses, /"\/1".* connects: 1 .*"\/2".* connects: 0 /)
      })
  )
})

describe("a wrong request", () => {
  const wrong: ReadonlyArray<readonly [what: string, bytes: string, status: number, reason: string]> = [
    ["MQTT", "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00", 400, "not MQTT"],
    ["TLS", "\x16\x03\x01\x02\x00\x01", 400, "without TLS"],
    ["no HTTP", "hello\r\n\r\n", 400, "speaks HTTP"],
    ["another version", "GET / HTTP/2.0\r\n\r\n", 400, "not valid HTTP"],
    ["no Host", "GET / HTTP/1.1\r\n\r\n", 400, "one Host header"],
    ["two Hosts", head("GET /", "Host: b"), 400, "one Host header"],
    ["a header that goes on in the next line", head("GET /", "A: b", " c"), 400, "not valid HTTP"],
    ["a blank before the colon", head("GET /", "A : b"), 400, "not valid HTTP"],
    ["two lengths", head("POST /", "Content-Length: 1", "Content-Length: 2"), 400, "one number"],
    ["a negative length", head("POST /", "Content-Length: -1"), 400, "one number"],
    [
      "a length and chunks",
      head("POST /", "Content-Length: 5", "Transfer-Encoding: chunked"),
      400,
      "both Content-Length and Transfer-Encoding"
    ],
    ["a compressed body", head("POST /", "Transfer-Encoding: gzip, chunked"), 501, "chunked"],
    ["a wrong chunk size", `${head("POST /", "Transfer-Encoding: chunked")}x\r\n`, 400, "no valid size"],
    ["a chunk that is too long", `${head("POST /", "Transfer-Encoding: chunked")}1\r\nab\r\n`, 400, "longer than"],
    ["endless trailers", `${head("POST /", "Transfer-Encoding: chunked")}0\r\n${"a: b\r\n".repeat(500)}`, 400, "lines"],
    ["a head that is too large", head("GET /", `A: ${"x".repeat(5000)}`), 431, "http.max_header"],
    ["a head without end", `GET /${"x".repeat(5000)}`, 431, "http.max_header"],
    ["a body that is too large", head("POST /", "Content-Length: 100001"), 413, "http.max_body"],
    ["a chunk that is too large", `${head("POST /", "Transfer-Encoding: chunked")}ffffff\r\n`, 413, "http.max_body"]
  ]

  it.each(wrong)(
    "gets a clear response and the end of its connection: %s",
    (_, bytes, status, reason) =>
      withServer(echo, async (server) => {
        const client = await server.client()
        client.write(bytes)
        const response = await client.closed
        assert.strictEqual(statusOf(response), status, response)
        assert.include(response, reason)
        assert.strictEqual(server.refused.length, 1)
        assert.strictEqual(server.refused[0]?.limit, /http\.\w+/.exec(reason)?.[0])
      })
  )

  it("with an unsupported method gets 501 and the connection goes on", () =>
    withServer(echo, async (server) => {
      const response = await server.ask(`${head("CONNECT a:1")}${head("GET /", "Connection: close")}`)
      assert.match(response, /^HTTP\/1\.1 501[^]*HTTP\/1\.1 200/)
    }))

  it("with a megabyte of empty lines costs nothing", () =>
    withServer(echo, async (server) => {
      assert.include(await server.ask(`${"\r\n".repeat(500_000)}${head("GET /a", "Connection: close")}`), `"/a"`)
    }))
})

describe("the path prefix", () => {
  it("is taken off, and other paths get 404", () =>
    withServer(
      echo,
      async (server) => {
        const ask = (path: string) => server.ask(head(`GET ${path}`, "Connection: close"))
        assert.include(await ask("/mqtt/a?b"), `"path":"/a?b"`)
        assert.include(await ask("/mqtt?b"), `"path":"/?b"`)
        assert.include(await ask("http://example.org/mqtt/a"), `"path":"/a"`)
        assert.strictEqual(statusOf(await ask("/mqttx")), 404)
        assert.include(await ask("/a"), "http.path")
      },
      {},
      { prefix: "/mqtt" }
    ))
})

describe("the address of a client", () => {
  const address = (_: Request, remote: { readonly address: string }) => Promise.resolve(new Response(remote.address))
  const asked = (...headers: ReadonlyArray<string>) => head("GET /", ...headers, "Connection: close")

  it("is unknown behind a proxy on this machine, so it does not count as local", () =>
    withServer(address, async (server) => {
      assert.match(await server.ask(asked()), /\n127\.0\.0\.1$/)
      for (const name of ["X-Forwarded-For: 192.0.2.1", "X-Real-IP: 192.0.2.1", `Forwarded: for="[2001:db8::1]"`]) {
        assert.match(await server.ask(asked(name)), /\n0\.0\.0\.0$/)
      }
    }))

  it("is what a trusted proxy says last", () =>
    withServer(
      address,
      async (server) => {
        assert.match(await server.ask(asked("X-Forwarded-For: 127.0.0.1, 192.0.2.1")), /\n192\.0\.2\.1$/)
        assert.match(await server.ask(asked()), /\n0\.0\.0\.0$/)
      },
      {},
      { trustForwardedFor: true }
    ))
})
