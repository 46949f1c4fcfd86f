// A bridge has at most one attempt to connect at a time, and none while it is stopped.
import { it } from "@effect/vitest"
import { once } from "node:events"
import { type AddressInfo, createServer, type Socket } from "node:net"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../src/features/bridges/settings/bridges.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

it("a bridge that is stopped during a handshake closes its socket", async () => {
  const sockets: Array<Socket> = []
  // The server never responds to the handshake of WebSocket.
  const server = createServer((socket) => sockets.push(socket.on("error", () => socket.destroy()).resume()))
  await once(server.listen(0, "127.0.0.1"), "listening")
  const inner = await startInnerBroker((settings) => ({
    ...settings,
    bridges: [{
      ...bridgeDefaults,
      name: "cloud",
      addresses: [`ws://127.0.0.1:${(server.address() as AddressInfo).port}/mqtt`],
      connectTimeoutMillis: 600_000,
      topics: [{ filter: "#", ...bridgeTopicDefaults }]
    }]
  }))
  try {
    await eventually("the bridge has dialled", () => sockets.length === 1)
    inner.broker.extensions.get(BridgesService)?.order("cloud", "stopped")
    await eventually("its socket is closed", () => sockets.every(({ destroyed }) => destroyed))
  } finally {
    await inner.stop()
    for (const socket of sockets) socket.destroy()
    server.close()
  }
})
