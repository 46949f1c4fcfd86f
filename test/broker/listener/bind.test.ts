// A port that this process has closed may be in use for a moment longer.
import { assert, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { createServer } from "node:net"
import { onTestFinished } from "vitest"
import { bind } from "../../../src/broker/listener/bind.ts"
import { plainTransport } from "../../../src/broker/listener/transport.ts"
import { defaultListener } from "../../../src/config/Settings.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"

/** Opens and closes the port. `onFailure` gets the number of the attempt. */
const open = (port: number, onFailure: (attempt: number) => void = () => {}) => {
  let attempts = 0
  const listen = (options, handlers) =>
    Effect.tapError(plainTransport.tcp.listen(options, handlers), () => Effect.sync(() => onFailure(++attempts)))
  const settings = { ...defaultListener, address: "127.0.0.1", port }
  const handlers = { open() {}, data() {}, drain() {}, close() {}, onPrefaceFailed() {} }
  return Effect.runPromise(Effect.matchEffect(bind({ tcp: { listen } }, handlers, settings, false, undefined), {
    onSuccess: ({ boundScope }) => Effect.as(Scope.close(boundScope, Exit.void), "opened"),
    onFailure: ({ detail }) => Effect.succeed(detail)
  }))
}

const occupy = async (port: number) => {
  const server = createServer()
  onTestFinished(() => void server.close())
  const listen = () => void server.listen(port, "127.0.0.1")
  server.on("error", () => setTimeout(listen, 1))
  listen()
  await eventually("the port is occupied", () => server.listening)
  return server
}

it("waits for a port that it has closed itself", async () => {
  const port = await freePort()
  assert.strictEqual(await open(port), "opened")
  const server = await occupy(port)
  assert.strictEqual(await open(port, (attempt) => attempt === 2 && server.close()), "opened")
})

it("gives up if another program keeps that port", async () => {
  const port = await freePort()
  assert.strictEqual(await open(port), "opened")
  await occupy(port)
  assert.match(await open(port), /the address is in use/)
})

it("does not wait for any other port", async () => {
  const port = await freePort()
  await occupy(port)
  let attempts = 0
  assert.match(await open(port, (attempt) => attempts = attempt), /the address is in use/)
  assert.strictEqual(attempts, 1)
})
