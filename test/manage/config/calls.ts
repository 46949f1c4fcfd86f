// The requests and clients that the tests of stored settings share.
import { createServer } from "node:net"
import type { Broker } from "../../../src/app/Broker.ts"
import { adminCall } from "../../support/adminCall.ts"
import { TestClient } from "../../support/TestClient.ts"

interface Node {
  readonly broker: Broker
}

/** Sends a change as the local `emqttd ctl` does. */
export const patch = (node: Node, change: unknown) => adminCall(node, "PATCH", "/api/v1/config", change)

export const get = async (node: Node, path: string) => (await adminCall(node, "GET", `/api/v1/${path}`)).body

/** The entries about settings under "Alerts". */
export const concerns = async (node: Node): Promise<ReadonlyArray<string>> =>
  (await get(node, "attention")).concerns.filter(({ kind }: { kind: string }) => kind === "settings")
    .map(({ message, subject }: Record<string, string>) => `${subject}: ${message}`)

export const openListeners = ({ broker }: Node): ReadonlyArray<string> =>
  broker.addresses.map(({ name }) => name).sort()

/** A listener on the loopback address, as `set` takes it. */
export const listener = (name: string, port = 0) => ({ [`listeners.${name}`]: { address: "127.0.0.1", port } })

/** Returns the reason code that a client without a user name gets. */
export const anonymousGets = async (port: number): Promise<number | undefined> => {
  const client = await TestClient.open(port, 5)
  client.sendConnect({ clientId: "" })
  const { reasonCode } = await client.receive("connack")
  client.drop()
  return reasonCode
}

/** Takes a port, as another program would. Returns the function that frees it. */
export const occupy = (port: number): Promise<() => Promise<void>> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.listen(port, "127.0.0.1", () => resolve(() => new Promise((closed) => server.close(() => closed()))))
  })
