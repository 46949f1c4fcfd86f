// Clients of an HTTP server send requests in pieces, stop reading and go away at random. Sockets and timers are fakes,
// so a seed gives the same history on every machine.
import { HttpServer } from "../../../src/broker/http/HttpServer.ts"
import { fiberHistory, othersRun, takeOne } from "../../product/property/histories.ts"
import { rule, same, sum } from "../../support/invariants/rule.ts"

const limits = { maxConnections: 4, maxRequests: 2, maxHeaderBytes: 150, maxBodyBytes: 100, maxBodyMemoryBytes: 150 }

/** The path says whether the request is above a limit. */
const requestText = (random) => {
  const body = "b".repeat(random.chance(10) ? 101 : random.one([1, 20, 60, 100]))
  const padding = "p".repeat(random.chance(10) ? 150 : 1)
  const path = body.length > 100 || padding.length > 1 ? "/large" : "/"
  const rest = random.chance(2)
    ? `Content-Length: ${body.length}\r\n\r\n${body}`
    : `Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`
  return `POST ${path} HTTP/1.1\r\nHost: a\r\nX-Size: ${body.length}\r\nX-Principal: ${
    random.one(["", "", "a", "b"])
  }\r\nX: ${padding}\r\n${rest}`
}

fiberHistory("an HTTP server keeps its limits, and reads one request of a client at a time", function* (random) {
  const [sockets, timers, handlers] = [new Map(), new Set(), []]
  let [tooLarge, tooEarly] = [0, 0]
  const server = new HttpServer({
    handler: ({ headers, url }, { port }) => {
      if (url.endsWith("/large")) tooLarge++
      if (sockets.get(port).isBlocked || handlers.some((other) => other.port === port)) tooEarly++
      return new Promise((resolve) => handlers.push({ port, resolve, size: Number(headers.get("x-size")) }))
    },
    recognize: ({ header }) =>
      header("x-principal") === "" ? undefined : { name: header("x-principal"), role: "viewer" },
    after: (_, timed) => {
      const timer = { timed }
      timers.add(timer)
      return () => timers.delete(timer)
    },
    onRefused: () => {},
    onCrowded: () => {},
    onDefect: () => {}
  }, { limits, prefix: "", admits: () => true })
  const connect = (remotePort) => {
    const socket = {
      remoteAddress: "127.0.0.1",
      remotePort,
      unsent: "",
      write: () => !(socket.isBlocked = random.chance(3)),
      pause: () => socket.isPaused = true,
      resume: () => socket.isPaused = false,
      end: () => socket.isEnded = true,
      destroy: () => sockets.delete(remotePort) && server.close(socket.connection)
    }
    sockets.set(remotePort, socket)
    socket.connection = server.open(socket)
  }
  const send = (socket, count) => {
    while (socket.unsent.length < count) socket.unsent += requestText(random)
    server.data(socket.connection, Buffer.from(socket.unsent.slice(0, count)))
    socket.unsent = socket.unsent.slice(count)
  }
  return {
    *step(number) {
      const socket = random.one([...sockets.values()])
      if (socket === undefined || random.chance(6)) connect(number)
      else if (random.chance(socket.isEnded ? 2 : 20)) socket.destroy()
      else if (socket.isBlocked && random.chance(2)) {
        socket.isBlocked = false
        server.drain(socket.connection)
      } else if (!socket.isPaused) send(socket, 1 + random.below(200))
      if (random.chance(6)) takeOne(random, handlers)?.resolve(new Response("ok"))
      if (random.chance(30)) random.one([...timers])?.timed.onTimer()
      yield* othersRun
      const served = [...sockets.values()].filter(({ connection, isEnded }) =>
        !isEnded && !server.extras.has(connection)
      )
      rule(served.length <= limits.maxConnections, "http.max_connections holds")
      rule(handlers.length <= limits.maxRequests, "http.max_requests holds")
      const bodies = sum(handlers, ({ port, size }) => sockets.has(port) ? size : 0)
      rule(bodies <= server.heldBytes && server.heldBytes <= limits.maxBodyMemoryBytes, "http.max_body_memory holds")
      same(tooLarge, 0, "the number of requests above http.max_header or http.max_body")
      same(tooEarly, 0, "the number of requests that were read before the last response was written")
      for (const { connection, isBlocked } of sockets.values()) {
        rule(connection.input.length <= limits.maxHeaderBytes + 200, "unread input is limited")
        const hasTimer = [...timers].some(({ timed }) => timed === connection)
        rule(hasTimer || (connection.isResponding && !isBlocked), "each wait for a client has a time limit")
      }
    },
    *end() {
      server.closeAll()
      for (const { resolve } of handlers) resolve(new Response("ok"))
      yield* othersRun
      same([sockets.size, timers.size, server.heldBytes, server.isBusy].join(), "0,0,0,false", "what is left")
      const { connections, idle, unknown, unknownWithBody, visits } = server.slots
      same(connections.total + idle.size + unknown.size + unknownWithBody.size + visits.size, 0, "the slots in use")
    }
  }
}, { steps: 150 })
