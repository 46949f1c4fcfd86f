// An HTTPS listener lets a new client in while silent connections hold all its handshakes.
import { assert, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { connect } from "node:net"
import { connect as connectTls } from "node:tls"
import { defaultListener } from "../../../src/config/Settings.ts"
import { encryptedTransport } from "../../../src/broker/listener/transport.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"

it.skipIf(opensslMissing !== undefined)("the oldest unfinished handshake makes room for a new one", async (context) => {
  const { broker, stop } = await startInnerBrokerWithoutStore()
  const scope = Scope.makeUnsafe()
  context.onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)).then(stop))
  const file = (name: string) => certificates().file(name)
  const settings = {
    ...defaultListener,
    name: "http",
    certificate: file("server.crt"),
    key: file("server.key"),
    maxHandshakes: 1,
    handshakeTimeoutMillis: 600_000
  }
  const services = { ...broker.services, currentSettings: () => broker.currentSettings }
  const { tcp } = await Effect.runPromise(encryptedTransport(settings, services, broker.overload, true))
  const handlers = { open: (socket) => socket.write(Buffer.from("hi"), 0, 2), data() {}, drain() {}, close() {} }
  const listening = tcp.listen({ address: "127.0.0.1", port: 0, backlog: 10 }, handlers)
  const { port } = await Effect.runPromise(Scope.provide(listening, scope))
  const silent = connect(port, "127.0.0.1").on("error", () => {}).resume()
  const closed = new Promise((resolve) => silent.once("close", resolve))
  while (broker.overload.handshakes.size === 0) await new Promise((resolve) => setTimeout(resolve, 5))
  const client = connectTls({ port, host: "127.0.0.1", servername: "localhost", ca: readFileSync(file("ca.crt")) })
  const [greeting] = await once(client, "data")
  client.destroy()
  assert.strictEqual(String(greeting), "hi")
  await closed
})
