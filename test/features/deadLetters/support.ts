// Makes dead letters in a broker in this process, and uses them over its socket.
import { expect, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { sumOf } from "../../../src/base/std/collections.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"

export const day = 86_400_000
export const prefix = "/api/v1/dead-letters"

const access = `access.anonymous = "loopback"
authentication.links = ["users", "anonymous"]
authorization.sources = [{ type = "built_in" }, { type = "default" }]`

export const start = async (toml = "") => {
  const node = await startHttpBroker(
    fromToml(`${access}\n${toml}`)
  )
  onTestFinished(() => node.stop())
  return node
}

export const startCluster = async (...names: ReadonlyArray<string>) => {
  const all = new BrokerCluster((settings) => ({ ...settings, admin: defaultSettings.admin }))
  onTestFinished(() => all.stop())
  const nodes = await all.start(...names)
  const isKeeping = ({ broker }) => broker.services.deadLetters.keeper.isKeeping
  await eventually("the new cluster has its version", () => nodes.every(isKeeping))
  return [all, ...nodes] as const
}

/** Connects a client with a persistent session, and subscribes unless `filter` is null. */
export const receiver = async (
  node,
  { clientId = "ingest", filter = "t/#", properties = {}, qos = 2, ...options } = {}
) => {
  const client = await node.connect(5, {
    clientId,
    clean: false,
    properties: { sessionExpiryInterval: 3_600, ...properties },
    ...options
  })
  if (filter !== null) expect(await client.subscribe(filter, qos)).toBe(qos)
  return client
}

export const sleeper = async (node, options = {}) => (await receiver(node, options)).disconnect()

export const publishAll = async (node, payloads, { topic = "t/1", ...options } = {}) => {
  const client = await node.connect(5, { clientId: "sensor" })
  for (const payload of payloads) await client.publish(topic, payload, { qos: 1, ...options })
  await client.disconnect()
}

/** The client misses these messages by a clean start, and is away again. Returns its entry. */
export const missByCleanStart = async (node, payloads, client = {}, message = {}) => {
  await sleeper(node, client)
  await publishAll(node, payloads, message)
  await sleeper(node, { ...client, clean: true })
  return (await list(node, `receiver=${client.clientId ?? "ingest"}`)).at(-1)
}

export const list = async (node, query = "") => (await adminCall(node, "GET", `${prefix}?${query}`)).body.dead_letters

/** As in "ingest clean_start 3". */
export const rows = async (node, query = "") =>
  (await list(node, query)).map(({ messages, reason, receiver }) => `${receiver} ${reason} ${messages}`)

export const untilRows = (node, ...expected: ReadonlyArray<string>) =>
  eventually(expected.join(), async () => (await rows(node)).toSorted().join() === expected.toSorted().join())

/** On a busy machine, even a short entry needs several requests. */
const pagesOf = async (node, method: string, path: string, query: string) => {
  const [pages, fields] = [[], new URLSearchParams(query)]
  for (;;) {
    const { body, status } = await adminCall(node, method, `${prefix}/${path}?${fields}`)
    expect(status, body.message).toBe(200)
    pages.push(body)
    if (body.next === null || body.is_busy) return pages
    fields.set("after", body.next)
  }
}

export const messagesOf = async (node, id: string, query = "") =>
  (await pagesOf(node, "GET", id, query)).flatMap(({ messages }) => messages)

export const payloadsOf = async (node, id: string, query = "") =>
  (await messagesOf(node, id, query)).map(({ payload }) => payload)

/** Returns the number of resent letters, and the causes for which some have stayed. */
export const resend = async (node, id: string, query = "") => {
  const pages = await pagesOf(node, "POST", `${id}/resend`, query)
  const stayed = Object.keys(pages[0].stayed).map((cause) => [cause, sumOf(pages, ({ stayed }) => stayed[cause])])
  return {
    resent: sumOf(pages, ({ resent }) => resent),
    ...Object.fromEntries(stayed.filter(([, count]) => count > 0)),
    ...pages.at(-1).is_busy && { is_busy: true }
  }
}

export const take = async (client, count: number) => {
  const packets = await client.receivePublishes(count)
  for (const packet of packets) await client.acknowledge(packet)
  await client.expectNothing()
  return packets.map(({ payload }) => String(payload))
}

export const deny = async (node, topic: string) => {
  const rule = { effect: "deny", action: "subscribe", topics: [topic] }
  const { body, status } = await adminCall(node, "POST", "/api/v1/rules/", { rule })
  expect(status, body.message).toBe(200)
}

export const runCtl = (node, ...args: ReadonlyArray<string>) =>
  runInProcess(["ctl", ...args, "--data", node.broker.services.settings.node.dataDir])

export const ctl = (node, ...args: ReadonlyArray<string>) => runCtl(node, "dead-letters", ...args)

export const alertsOf = ({ broker }) => [...broker.services.log.alerts.active].map(({ kind }) => kind.name)
