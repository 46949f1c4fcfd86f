// `dial` opens connections to remote brokers. Over each transport its handlers keep the contract of platform/Tcp.ts.
import { assert, describe, it } from "@effect/vitest"
import { createHash } from "node:crypto"
import { afterAll } from "vitest"
import type { DialTarget } from "../../../src/base/platform/outbound/dial.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { freePort } from "../../support/freePort.ts"
import { Dialed } from "./Dialed.ts"
import { RemoteServers } from "./RemoteServers.ts"

const onBun = runtimeName.startsWith("bun")
const servers = new RemoteServers()
afterAll(() => servers.close())

const digest = (bytes: Buffer) => createHash("sha1").update(bytes).digest("hex")

/** Bytes that differ at every place, so that a lost, doubled or overtaken range shows. */
const patterned = (length: number): Buffer => {
  const bytes = Buffer.alloc(length)
  for (let at = 0; at + 4 <= length; at += 4) bytes.writeUInt32LE((at * 2654435761) >>> 0, at)
  return bytes
}

const trusting = (): Partial<DialTarget["tls"]> => ({ ca: certificates().text("ca.crt"), serverName: "localhost" })

for (const scheme of ["mqtt", "mqtts", "ws", "wss"] as const) {
  const isSecure = scheme === "mqtts" || scheme === "wss"
  const connected = async () => {
    const { accepted, address } = await servers.listen(scheme)
    const dialed = new Dialed(address, isSecure ? trusting() : {})
    const socket = await dialed.opened()
    return { dialed, socket, remote: await accepted }
  }

  describe.skipIf(isSecure && opensslMissing !== undefined)(`dial ${scheme}://`, () => {
    it("carries bytes both ways, and the caller can reuse its buffer at once", async () => {
      const { dialed, remote, socket } = await connected()
      assert.strictEqual(socket.remoteAddress, "127.0.0.1")
      const sent = Buffer.from("..hello..")
      socket.write(sent, 2, 7)
      sent.fill(0)
      await remote.until(() => remote.receivedBytes === 5)
      assert.strictEqual(remote.bytes.toString(), "hello")
      remote.write("response")
      await dialed.until(() => dialed.bytes === "response".length)
      assert.strictEqual(dialed.all.toString(), "response")
      socket.end()
      await dialed.until(() => dialed.calls.includes("close"))
      assert.deepStrictEqual(dialed.calls, ["open", "close"])
      assert.isUndefined(dialed.closeReason)
    })

    it("loses nothing that the remote broker sends first, nor what it sends before it closes", async () => {
      const { accepted, address } = await servers.listen(scheme)
      void accepted.then((remote) => {
        remote.write("first ")
        remote.end("last")
      })
      const dialed = new Dialed(address, isSecure ? trusting() : {})
      await dialed.until(() => dialed.calls.includes("close"))
      assert.strictEqual(dialed.all.toString(), "first last")
      assert.deepStrictEqual(dialed.calls, ["open", "close"])
    })

    it("accepts more bytes than the remote broker reads, keeps their order, and says when they are sent", async () => {
      const { dialed, remote, socket } = await connected()
      remote.pause()
      const sent = patterned(24 << 20)
      const piece = Buffer.alloc(256 << 10)
      let all = true
      for (let at = 0; at < sent.length; at += piece.length) {
        sent.copy(piece, 0, at, at + piece.length)
        all = socket.write(piece, 0, piece.length) && all
        piece.fill(0xee)
      }
      assert.isFalse(all)
      assert.isAbove(socket.bufferedBytes, 1 << 20)
      assert.notInclude(dialed.calls, "drain")
      remote.resume()
      await remote.until(() => remote.receivedBytes === sent.length)
      assert.strictEqual(digest(remote.bytes), digest(sent))
      await dialed.until(() => dialed.calls.includes("drain"))
      assert.strictEqual(socket.bufferedBytes, 0)
      socket.destroy()
      await dialed.until(() => dialed.calls.includes("close"))
    })

    it("end first sends the waiting bytes", async () => {
      const { dialed, remote, socket } = await connected()
      remote.pause()
      const sent = patterned(12 << 20)
      socket.write(sent, 0, sent.length)
      socket.end()
      socket.write(sent, 0, 100)
      remote.resume()
      await dialed.until(() => dialed.calls.includes("close"))
      await remote.until(() => remote.ended)
      assert.strictEqual(digest(remote.bytes), digest(sent))
    })

    it("pause makes the remote broker wait, and resume loses nothing", async () => {
      const { dialed, remote, socket } = await connected()
      socket.pause()
      const sent = patterned(24 << 20)
      for (let at = 0; at < sent.length; at += 1 << 20) remote.write(sent.subarray(at, at + (1 << 20)))
      // Another connection's round trips: time in which bytes of the first would have come.
      const other = await connected()
      for (let round = 1; round <= 50; round++) {
        other.remote.write("x")
        await other.dialed.until(() => other.dialed.bytes >= round)
      }
      assert.isBelow(dialed.bytes, 1 << 20)
      socket.resume()
      await dialed.until(() => dialed.bytes === sent.length)
      assert.strictEqual(digest(dialed.all), digest(sent))
      socket.destroy()
      other.socket.destroy()
    })

    it("destroy closes at once, and not inside the caller's stack", async () => {
      const { dialed, socket } = await connected()
      socket.destroy()
      assert.deepStrictEqual(dialed.calls, ["open"])
      await dialed.until(() => dialed.calls.includes("close"))
      assert.deepStrictEqual(dialed.calls, ["open", "close"])
    })

    it("a reset is a close with a reason in words", async () => {
      const { dialed, remote } = await connected()
      remote.reset()
      await dialed.until(() => dialed.calls.includes("close"))
      // Deno takes the reset of a TLS connection for a normal end.
      const reason = isSecure && !onBun ? undefined : "the remote broker closed the connection without a reason"
      assert.strictEqual(dialed.closeReason, reason)
    })

    it("names the refused connection", async () => {
      const failure = await new Dialed(`${scheme}://127.0.0.1:${await freePort()}`).failed()
      assert.deepStrictEqual([failure.step, failure.code], ["tcp", "ECONNREFUSED"])
    })

    it("names a host that does not exist", async () => {
      // A name with an empty part is invalid, so the resolver sends no question.
      const failure = await new Dialed(`${scheme}://a..localhost`).failed()
      assert.deepStrictEqual(failure, {
        step: "name",
        code: "ENOTFOUND",
        reason: "there is no host of this name"
      })
    })

    it("calls nothing after it was cancelled", async () => {
      const { address } = await servers.listen(scheme)
      const cancelled = new Dialed(address, isSecure ? trusting() : {})
      cancelled.cancel()
      const { dialed, socket } = await connected()
      socket.destroy()
      await dialed.until(() => dialed.calls.includes("close"))
      assert.isEmpty(cancelled.calls)
    })
  })
}

describe("dial", () => {
  it("says what is wrong with an address, after it has returned", async () => {
    for (const address of ["127.0.0.1:1883", "http://127.0.0.1", "mqtt://127.0.0.1:70000", "mqtt://127.0.0.1/mqtt"]) {
      const dialed = new Dialed(address)
      assert.isEmpty(dialed.calls)
      assert.strictEqual((await dialed.failed()).code, "ERR_INVALID_URL")
    }
  })
})
