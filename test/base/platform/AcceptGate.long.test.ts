// A listener accepts a full backlog over several turns of the event loop, so that connected clients are served meanwhile.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { spawnSync } from "node:child_process"
import { once } from "node:events"
import { connect } from "node:net"
import { setImmediate as nextTurn } from "node:timers/promises"
import { onTestFinished, vi } from "vitest"
import { acceptsAtATime, longestWaitMillis } from "../../../src/base/platform/AcceptGate.ts"
import { runtime } from "../../../src/base/platform/runtimeName.ts"
import type { Tcp } from "../../../src/base/platform/Tcp.ts"
import { tcpBun } from "../../../src/base/platform/TcpBun.ts"
import { tcpNode } from "../../../src/base/platform/TcpNode.ts"
import { makeTls } from "../../../src/base/platform/Tls.ts"
import { needs, onlyIf } from "../../support/applicable.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { connectErrorOf } from "../../support/freePort.ts"

const clients = 300

/** This process is blocked meanwhile, so all connections wait in the backlog. */
const fillBacklog = (port: number): void => {
  const script = `for ((n = 0; n < ${clients}; n++)); do : <>/dev/tcp/127.0.0.1/${port} || exit; done`
  assert.strictEqual(spawnSync("bash", ["-c", script]).status, 0)
}

const stopClockAt = (millis: number): void => {
  const clock = vi.spyOn(performance, "now").mockReturnValue(millis)
  onTestFinished(() => clock.mockRestore())
}

const tls = (accepted: () => void): Tcp =>
  Effect.runSync(makeTls({
    clientCertificate: "off",
    versions: ["1.3"],
    ciphers: "",
    handshakeTimeoutMillis: 60_000,
    maxHandshakes: clients,
    onFailed: () => {},
    onRefused: () => {},
    handshakeLimit: { begins: () => (accepted(), true), ended: () => {} }
  }, { ...certificates().pair("server"), ca: undefined, crl: undefined, names: [] }))

const transports = { tcpBun: () => tcpBun, tcpNode: () => tcpNode, ...opensslMissing === undefined && { tls } }

describe.each(Object.entries(transports))(
  "%s",
  { ...needs("bash"), ...onlyIf(runtime === "bun" && process.platform === "linux") },
  (_, make) => {
    const listen = async (accepted: () => void, afterQueuedWork?: (run: () => void) => void) => {
      stopClockAt(0)
      const scope = Scope.makeUnsafe()
      onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
      const handlers = { open: accepted, data() {}, drain() {}, close() {} }
      const listening = make(accepted).listen(
        { address: "127.0.0.1", port: 0, backlog: 1_024, afterQueuedWork },
        handlers
      )
      return Effect.runPromise(Scope.provide(listening, scope))
    }

    it("accepts every waiting socket, a limited number in each turn", async () => {
      let accepted = 0
      fillBacklog((await listen(() => void accepted++)).port)
      for (let before = 0; before < clients; before = accepted) {
        await nextTurn()
        assert.isAtMost(accepted - before, acceptsAtATime)
      }
    })

    it("accepts no more until the queued work has run, and everything after a long wait", async () => {
      let accepted = 0
      const queued: Array<() => void> = []
      fillBacklog((await listen(() => void accepted++, (run) => queued.push(run))).port)
      for (const expected of [acceptsAtATime, 2 * acceptsAtATime]) {
        while (accepted < expected) await nextTurn()
        for (let turn = 0; turn < 20; turn++) await nextTurn()
        assert.strictEqual(accepted, expected)
        if (expected > acceptsAtATime) stopClockAt(longestWaitMillis)
        queued.shift()?.()
      }
      while (accepted < clients) await nextTurn()
    })

    it("frees its port if it stops in a turn that has reached the limit", async () => {
      let accepted = 0
      const stopped = Promise.withResolvers<void>()
      const { port, stop } = await listen(() => {
        if (++accepted === acceptsAtATime) stopped.resolve(Effect.runSync(stop))
      })
      fillBacklog(port)
      await stopped.promise
      await nextTurn()
      const attempt = async () => (await once(connect(port, "127.0.0.1"), "error"))[0]
      assert.strictEqual(await connectErrorOf(attempt), "ECONNREFUSED")
    })
  }
)
