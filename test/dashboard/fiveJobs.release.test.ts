// A newcomer does five jobs in Chromium, without an editor: a user, TLS, a bridge, a message rule with a sink, and a
// setting. Real clients, Mosquitto and PostgreSQL confirm each one.
import { afterAll, assert, beforeAll, beforeEach, describe, it, onTestFinished } from "@effect/vitest"
import mqtt, { type MqttClient } from "mqtt"
import { randomUUID } from "node:crypto"
import * as fs from "node:fs"
import { certificates, opensslMissing } from "../support/certificates.ts"
import { Relay } from "../support/Relay.ts"
import { eventually } from "../support/eventually.ts"
import { Mosquitto, mosquittoMissing } from "../support/Mosquitto.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { FreshNode } from "./FreshNode.ts"
import { openPage, patient } from "./openPage.ts"
import { chromiumMissing, startBrowser } from "./startBrowser.ts"

const missing = chromiumMissing ?? mosquittoMissing ?? missingPostgres ?? opensslMissing
const user = { username: "bea", password: "sécret 1" }
const receiveMaximum = 17

let browser, mosquitto: Mosquitto, database: PostgresDatabase, relay: Relay, atRemote: MqttClient
const bridged = new Set<string>()

beforeAll(async () => {
  if (missing !== undefined) return
  database = PostgresDatabase.create()
  relay = await Relay.start(database.socket)
  ;[browser, mosquitto] = await Promise.all([startBrowser(), Mosquitto.start()])
  atRemote = await mqtt.connectAsync(mosquitto.addresses[0])
  await atRemote.on("message", (_, payload) => bridged.add(JSON.parse(String(payload)).batch)).subscribeAsync("#", {
    qos: 1
  })
})
afterAll(async () => {
  atRemote?.end(true)
  relay?.close()
  await Promise.all([browser?.close(), mosquitto?.stop()])
})

const makeNode = async () => {
  const node = await FreshNode.make()
  onTestFinished(() => node.remove())
  return node
}

const connect = async (url: string, options: object) => {
  const client = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...user, ...options }, false)
  onTestFinished(() => void client.on("error", () => {}).end(true))
  return client
}

/** The information that a client needs after the jobs. */
interface Result {
  readonly listener: string
  readonly ca: string
  readonly table: string
}

/** Does the jobs on the page of this node. After `emqttd init` there is TLS already, so the user adds an own certificate. */
const doJobs = async (
  node: FreshNode,
  table: string,
  { isAfterInit = false, isCluster = false } = {}
): Promise<Result> => {
  const ui = await openPage(browser, node.url, await node.loginLink())
  const form = ui.page.locator("form")
  const save = async () => {
    await ui.press("Save")
    await ui.sees(/^Saved as revision/)
    await ui.sees(/^applied$/)
  }

  await ui.press("Add user")
  await ui.press("Type my own")
  await ui.fill(ui.page.getByRole("dialog"), { Name: user.username, Password: user.password }, "Add user")
  if (!isAfterInit) await ui.press("Turn on")
  await ui.page.locator("dialog").waitFor({ state: "detached" })

  await ui.open("Listeners")
  // On a slow machine, the user is faster than the proposed host names.
  await ui.page.route("**/dashboard/live", (route) => setTimeout(() => route.continue().catch(() => {}), 1_500))
  await ui.press("Add listener")
  await ui.enter({ Address: "127.0.0.1", Port: "0" })
  const listener = await form.getByLabel("Name", { exact: true }).inputValue()
  let ca = certificates().text("ca.crt")
  if (isAfterInit) {
    await ui.upload("certificate", certificates().file("server.crt"))
    await ui.upload("key", certificates().file("server.key"))
  } else {
    await ui.press("Create a certificate")
    ca = await ui.download("Download emqttd-ca.crt")
  }
  await ui.page.unroute("**/dashboard/live")
  await save()

  await ui.open("Bridges")
  await ui.press("Add bridge")
  await ui.fill(ui.page, { Addresses: mosquitto.addresses[0], Filter: "sensors/#" }, "Test")
  await ui.sees("Passed", ui.region("Connection test"))
  await save()

  const client = await connect(`mqtt://127.0.0.1:${node.port}`, {})
  await client.publishAsync("sensors/hall", `{"batch":"before","temp":21.5}`, { qos: 1, retain: true })
  await ui.open("Message rules")
  await ui.press("Add message rule")
  await ui.enter({
    SQL: `SELECT payload.batch AS batch, payload.temp AS temp FROM "sensors/#"`,
    URL: `postgres://emqttd@${relay.host}/${database.name}`,
    Table: table
  })
  await ui.sees("batch before temp 21.5", ui.region("Results for recent messages").locator(".effect"))
  const statement = form.locator(".command .sql", { hasText: new RegExp(`${table}[^]*temp`) })
  database.query(await statement.textContent())
  await ui.press("Test")
  await ui.sees("Passed", ui.region("Sink test"))
  await save()

  await ui.open("Settings")
  await ui.page.getByRole("searchbox").fill("receive_maximum")
  await ui.press("connection.receive_maximum")
  await ui.enter({ "Receive maximum": String(receiveMaximum) })
  await save()
  assert.strictEqual(await ui.page.getByRole("navigation").getByText("Cluster").count(), Number(isCluster))
  await ui.close()
  return { listener, ca, table }
}

/** The user logs in over TLS and gets the setting. The message arrives at Mosquitto and in PostgreSQL. */
const confirmJobs = async (node: FreshNode, { ca, listener, table }: Result) => {
  let port: number | undefined
  await eventually("the node has the listener", async () => (port = await node.portOf(listener)) !== undefined)
  const url = `mqtts://localhost:${port}`
  const refusal = await connect(url, { ca, password: "wrong" }).catch((error) => error)
  assert.strictEqual(refusal.code, 0x86)
  const client = await connect(url, { ca })
  assert.strictEqual(client.connackPacket.properties.receiveMaximum, receiveMaximum)
  const batch = randomUUID()
  await client.publishAsync("sensors/hall", JSON.stringify({ batch, temp: 30.25 }), { qos: 1 })
  await eventually("Mosquitto has the message", () => bridged.has(batch))
  await eventually(
    "PostgreSQL has the row",
    () => database.query(`SELECT temp FROM ${table} WHERE batch = '${batch}'`) === "30.25"
  )
}

describe("the five jobs of a newcomer", patient, () => {
  beforeEach((context) => context.skip(missing !== undefined, missing))

  it("work on a broker without a settings file", async () => {
    const node = await makeNode()
    await node.start(node.portFlags)
    await confirmJobs(node, await doJobs(node, "plain"))
    assert.deepStrictEqual(fs.readdirSync(node.folder), ["data"])
  })

  it("work after emqttd init", async () => {
    const node = await makeNode()
    const others = ["tls.address=127.0.0.1", "tls.port=0", "ws.enabled=false"].flatMap((
      one
    ) => ["--set", `listeners.${one}`])
    await node.run(["init", "--user", "ann", ...node.portFlags, ...others], "first password\n")
    await node.start([])
    await confirmJobs(node, await doJobs(node, "after_init", { isAfterInit: true }))
  })

  it("reach a node that was down, and last through a restart of the cluster", async () => {
    const nodes = [await makeNode(), await makeNode(), await makeNode()]
    const [first, second, absent] = nodes
    const start = (node: FreshNode) =>
      node.start([...node.portFlags, "--cluster-listen", node.clusterAddress, "--cluster", first.clusterAddress])
    await Promise.all(nodes.map(start))
    await eventually(
      "the cluster has three members",
      async () => (await absent.ask("cluster", "status")).match(/ alive /g)?.length === 3
    )
    await absent.stop()

    const result = await doJobs(first, "of_cluster", { isCluster: true })
    await confirmJobs(second, result)
    await start(absent)
    await confirmJobs(absent, result)

    await Promise.all(nodes.map((node) => node.stop()))
    await Promise.all(nodes.map(start))
    await Promise.all(nodes.map((node) => confirmJobs(node, result)))
  })
})
