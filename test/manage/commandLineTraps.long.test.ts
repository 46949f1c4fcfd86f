// Commands whose output misled their users.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { FreshNode } from "../dashboard/FreshNode.ts"
import { eventually } from "../support/eventually.ts"
import { TestClient } from "../support/TestClient.ts"

const patient = { timeout: 200_000 }

const fresh = async (context) => {
  const node = await FreshNode.make()
  context.onTestFinished(() => node.remove())
  return node
}

it(
  "unset and restore print only their outcome, and a name with a slash leads to --tenant",
  patient,
  async (context) => {
    const node = await fresh(context)
    await node.start(node.portFlags)
    await node.ask("config", "set", "session.max_inflight=64")
    for (const words of [["unset", "session.max_inflight"], ["restore", "1"]]) {
      assert.notMatch(await node.ask("config", ...words), /^(?:emqttd|ctl|config)$/m)
    }
    assert.include(await node.ask("certificates", "client", "acme/meter").catch(String), "--tenant acme")
  }
)

it("exported settings still find their certificates after a restore in another folder", patient, async (context) => {
  const [node, moved] = [await fresh(context), await fresh(context)]
  const others = ["listeners.tls.port=0", "listeners.ws.enabled=false"].flatMap((one) => ["--set", one])
  await node.run(["init", "--user", "ann", "--generate", "--hosts", "localhost", ...node.portFlags, ...others])
  await node.start([])
  const exported = await node.ask("config", "export")
  assert.match(exported, /certificate = "data.files.server-/)
  fs.appendFileSync(path.join(node.folder, "emqttd.toml"), exported)
  await node.ask("reload")
  await node.run(["store", "backup", path.join(moved.folder, "monday.sqlite")])
  await node.remove()
  await moved.run(["store", "restore", "monday.sqlite", "--config-to", "."])
  await moved.run(["check"])
})

it(
  "retained messages of MQTT 3 expire by the first filter that matches, also after a restart",
  patient,
  async (context) => {
    const node = await fresh(context)
    await node.start(node.portFlags)
    const publisher = await (await TestClient.open(node.port, 4)).connect()
    const publish = (topic) => publisher.publish(topic, "1", { qos: 1, retain: true })
    const topics = async () =>
      JSON.parse(await node.ask("retained", "list", "--json")).retained.map(({ topic }) => topic)
    await publish("s/old")
    const set = (value) => node.ask("config", "set", `retain.expiry_by_topic=${JSON.stringify(value)}`, "--yes")
    assert.include(await set([{ filter: "s/#/x", expiry: "1s" }]).catch(String), "expected a topic filter")
    await set([{ filter: "s/kept", expiry: "never" }, { filter: "s/#", expiry: "1s" }])
    for (const topic of ["s/kept", "s/new", "other"]) await publish(topic)
    await eventually("the new message expires", async () => !(await topics()).includes("s/new"))
    assert.deepStrictEqual(await topics(), ["other", "s/kept", "s/old"])
    await node.stop()
    await node.start(node.portFlags)
    await eventually("the old message expires", async () => (await topics()).join() === "other,s/kept")
  }
)
