// Publishes with receipts and reads them, over the socket of a broker in this process.
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { receiptsOn } from "../../../src/features/receipts/ReceiptsService.ts"
import { receiptArchiveKind } from "../../../src/store/StoredState.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"

export const start = async (toml = "", links = `["users", "anonymous"]`) => {
  const node = await startHttpBroker(
    fromToml(`access.anonymous = "loopback"\nauthentication.links = ${links}\n${toml}`)
  )
  onTestFinished(() => node.stop())
  return node
}

export const startCluster = async (cluster = {}, ...names: ReadonlyArray<string>) => {
  const all = new BrokerCluster((settings) => ({
    ...settings,
    admin: defaultSettings.admin,
    cluster: { ...settings.cluster, ...cluster }
  }))
  onTestFinished(() => all.stop())
  return [all, ...await all.start(...names)] as const
}

/** Returns the id of the receipt. */
export const send = async (node, more = {}): Promise<string> => {
  const { body } = await adminCall(node, "POST", "/api/v1/receipts", { topic: "t", payload: "open", qos: 1, ...more })
  if (body.id === undefined) throw new Error(body.message)
  return body.id
}

/** `verb` is "cancel" or "resend". */
export const change = (node, id: string, verb: string, query = "") =>
  adminCall(node, "POST", `/api/v1/receipts/${id}/${verb}?${query}`)

export const startDurable = async (toml = "", openEngine?) => {
  const node = await new DurableBroker(
    (given) => ({ ...fromToml(toml)(given), admin: defaultSettings.admin }),
    openEngine
  ).start()
  onTestFinished(() => node.stop())
  return node
}

export const receiptsOf = (node) => receiptsOn(node.broker).receipts

/** The number of records of receipts that are only on disk. */
export const archiveSize = async (node): Promise<number> => {
  await receiptsOf(node).archive.committed()
  return (await Effect.runPromise(node.broker.engine.readRecords(receiptArchiveKind, "", 1_000))).length
}

export const read = (node, id: string, query = "") => adminCall(node, "GET", `/api/v1/receipts/${id}?${query}`)

/** As in "gate lost expired", for each receiver. */
export const rowsOf = ({ receivers }): ReadonlyArray<string> =>
  receivers.map(({ name, outcome, reason = "" }) => `${name} ${outcome} ${reason}`.trim()).toSorted()

export const rowsNow = async (node, id: string) => rowsOf((await read(node, id)).body)

export const finalRows = async (node, id: string) => rowsOf((await read(node, id, "wait=50")).body)

export const untilRows = (node, id: string, ...rows: ReadonlyArray<string>) =>
  eventually(rows.join(), async () => (await rowsNow(node, id)).join() === rows.join())

export const durable = (clientId: string, properties = {}) => ({
  clientId,
  clean: false,
  properties: { sessionExpiryInterval: 30 * 86_400, ...properties }
})

export const subscriber = async (node, clientId = "gate", { filter = "t", qos = 1, ...properties } = {}) => {
  const client = await node.connect(5, durable(clientId, properties))
  await client.subscribe(filter, qos)
  return client
}

export const sleeper = async (...all: Parameters<typeof subscriber>) => (await subscriber(...all)).disconnect()
