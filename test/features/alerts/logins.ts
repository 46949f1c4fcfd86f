// Clients that log in from any address. They name it in a PROXY header, and all connect over the loopback interface.
import type { AlertRow } from "../../../src/metrics/AlertRow.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"
import { type ConnectOptions, TestClient, type Version } from "../../support/TestClient.ts"
import { onTestFinished } from "vitest"

export const behindProxy = (toml = "") =>
  fromToml(`http.enabled = false\nlisteners.ws.enabled = false\nlisteners.tcp.proxy_protocol = true\n${toml}`)

export const withUsers = (toml = "") => behindProxy(`authentication.links = ["users"]\n${toml}`)

export const proxyHeader = (address: string): Buffer => Buffer.from(`PROXY TCP4 ${address} 127.0.0.1 4000 1883\r\n`)

export const openFrom = async ({ broker }: InnerBroker, address: string, version: Version = 5) => {
  const client = await TestClient.open(broker.addresses[0]?.port ?? 0, version, "tcp")
  onTestFinished(() => client.drop())
  client.send(proxyHeader(address))
  return client
}

export const login = (clientId: string, username: string, password: string): ConnectOptions => ({
  clientId,
  username,
  password: Buffer.from(password)
})

export const connectFrom = async (inner: InnerBroker, address: string, options: ConnectOptions, version?: Version) =>
  (await openFrom(inner, address, version)).connect(options)

export const refusedFrom = async (inner: InnerBroker, address: string, options: ConnectOptions): Promise<void> => {
  const client = await openFrom(inner, address)
  client.sendConnect(options)
  const { reasonCode = 0 } = await client.receive("connack")
  if (reasonCode < 0x80) throw new Error(`${options.clientId} has got in`)
  client.drop()
}

export const leave = async ({ broker: { counters } }: InnerBroker, client: TestClient): Promise<void> => {
  const before = counters.clients_disconnected_total
  client.send({ cmd: "disconnect" })
  await eventually("the client has left", () => counters.clients_disconnected_total > before)
}

/** Returns the password. A generated one has a fast hash. */
export const addUser = async (inner: InnerBroker, name: string): Promise<string> =>
  (await adminCall(inner, "POST", "/api/v1/users/generate", { names: [name] })).body.users[0].password

export const alertsOf = async (inner: InnerBroker): Promise<{ health: string; alerts: ReadonlyArray<AlertRow> }> =>
  (await adminCall(inner, "GET", "/api/v1/alerts")).body
