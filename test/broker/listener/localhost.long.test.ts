// "localhost" is ::1 on many machines: a listener on every IPv4 interface responds there too, and works where there is
// no IPv6.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { createServer } from "node:net"
import { networkInterfaces } from "node:os"
import { defaultListener } from "../../../src/config/Settings.ts"
import { RawClient } from "../../base/platform/RawClient.ts"
import { onlyIf } from "../../support/applicable.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { connectBytes } from "../../support/packets.ts"

const hasIpv6 = Object.values(networkInterfaces()).flat().some((one) => one?.address === "::1")

let inner: InnerBroker
afterEach(() => inner.stop())

const start = async (port = 0): Promise<number> => {
  inner = await startInnerBrokerWithoutStore((all) => ({ ...all, listeners: [{ ...defaultListener, port }] }))
  return inner.broker.addresses[0]?.port ?? 0
}

const connack = async (port: number, host: string): Promise<string> => {
  const client = await RawClient.connect(port, host)
  client.socket.write(connectBytes(4, { clientId: host }))
  await client.until(() => client.receivedBytes >= 4 || client.closed || client.ended)
  client.socket.destroy()
  return client.bytes.toString("hex")
}

describe("a listener with the default address", onlyIf(hasIpv6), () => {
  it("accepts clients on 127.0.0.1 and ::1, and both count as local", async () => {
    const port = await start()
    assert.deepStrictEqual(await Promise.all(["127.0.0.1", "::1"].map((host) => connack(port, host))), [
      "20020000",
      "20020000"
    ])
  })

  it("works if ::1 is not available, and says who uses it", async () => {
    const other = createServer()
    const port = await new Promise<number>((resolve) =>
      other.listen(0, "::1", () => {
        const address = other.address()
        resolve(typeof address === "object" && address !== null ? address.port : 0)
      })
    )
    assert.strictEqual(await connack(await start(port), "127.0.0.1"), "20020000")
    assert.match(inner.lines.join("\n"), /another program accepts IPv6 connections to localhost on this port .*::1/)
    await new Promise((resolve) => other.close(resolve))
  })
})
