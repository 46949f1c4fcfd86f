// Security records fail closed: a node that has lost one admits only the local `ctl`, until the loss is accepted.
import { closeSync, openSync, rmSync, truncateSync, writeSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { StateNode } from "./StateNode.ts"

const newNode = ({ onTestFinished }) => {
  const node = new StateNode()
  onTestFinished(() => node.close())
  return node
}

/** Asks only the worker with this data directory. */
const get = async (dataDir, path) =>
  (await adminCall({ broker: { services: { settings: { node: { dataDir } } } } }, "GET", `/api/v1/${path}`)).body

const deny = (node) => node.ctl("acl", "add", "deny", "pubsub", "secret/#", "--enable")

describe.concurrent("a node that has lost", () => {
  it("a deny rule closes every entrance, also after a kill, until the operator has repaired it", async (context) => {
    const node = newNode(context)
    const remote = await startInnerBrokerWithoutStore()
    node.onClose.push(remote.stop)
    await node.start()
    const reader = await node.connect("reader")
    await reader.subscribe("#", 1)
    await reader.disconnect()
    await deny(node)
    await node.connect("device", {
      will: { topic: "secret/will", payload: "x", qos: 1, properties: { willDelayInterval: 1 } }
    })
    await node.stop()
    // The quotes spare the entry in the audit log.
    node.damage(`"secret/#"`)

    const port = node.settings["http.port"] = await freePort()
    const status = async (path) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
    const addresses = [`mqtt://127.0.0.1:${remote.broker.addresses[0].port}`]
    node.settings["bridges.cloud"] = { addresses, topics: [{ filter: "plant/#" }] }
    await node.start()
    await node.process.told(/will denied.*secret\/will.*lost security records/)
    await node.stop("SIGKILL")
    await node.start({ EMQTTD_HTTP__ENABLED: "true" })
    assert.strictEqual(await node.knock(), 0x88)
    assert.deepStrictEqual(await Promise.all(["/api/v1/store", "/readyz", "/livez"].map(status)), [503, 503, 200])
    assert.match(await node.run("ctl", "alerts", "list"), /lost security records.*accept-losses/)
    assert.match(await node.run("ctl", "store", "status"), /Z +access +0+\d+ +record rule/)
    assert.isFalse((await get(node.data, "status")).health.ok)
    assert.notInclude(await node.run("ctl", "tree"), "delayed messages")
    assert.strictEqual(remote.broker.connections, 0)

    await deny(node)
    assert.deepInclude(await node.ctl("store", "accept-losses"), { accepted: 1 })
    assert.strictEqual(await node.publish("secret/a"), 0x87)
    assert.deepStrictEqual(await Promise.all(["/api/v1/store", "/readyz"].map(status)), [401, 200])
    assert.include(await node.run("ctl", "tree"), "delayed messages")
    await eventually("the bridge connects", () => remote.broker.connections === 1)
    await node.restart("SIGKILL")
    await node.publish("open")
    await (await node.connect("reader")).receive("publish", { topic: "open" })
    assert.notInclude(await node.run("ctl", "alerts", "list"), "losses")
  })

  it("the revision that has turned its access rules on is locked", async (context) => {
    const node = newNode(context)
    await node.start()
    await deny(node)
    await node.stop()
    node.damage("built_in")
    await node.start()
    assert.strictEqual(await node.knock(), 0x88)
  })

  it("every byte of its store starts only when the operator has deleted the file", async (context) => {
    const node = newNode(context)
    await node.start()
    await node.stop()
    truncateSync(join(node.data, "store.sqlite"))
    await expect(node.start()).rejects.toThrow("it has 0 bytes")
    assert.strictEqual((await node.process.ended).code, 74)
    rmSync(join(node.data, "store.sqlite"))
    await node.start()
  })

  it("a page while it runs gives its cluster no backup that a restore would refuse", async (context) => {
    const node = newNode(context)
    Object.assign(node.settings, { "node.name": "own@test", "cluster.listen": "127.0.0.1:0" })
    await node.start()
    await node.restart()
    // The fifth page is the root of an empty table.
    const file = openSync(join(node.data, "store.sqlite"), "r+")
    writeSync(file, new Uint8Array(4096), 0, 4096, 4 * 4096)
    closeSync(file)
    await expect(node.run("ctl", "cluster", "backup", join(node.folder, "backup"))).rejects.toThrow("damaged")
  })

  it("only a message serves its clients, and asks for attention", async (context) => {
    const node = newNode(context)
    await node.start()
    await node.publish("door", "closed-value", true)
    await node.stop()
    node.damage("closed-value")
    await node.start()
    assert.strictEqual(await node.knock(), 0)
    assert.match(await node.run("ctl", "alerts", "list"), /Damage has cost data in 1 place/)
  })

  it("a rule and a retained message of one worker gets both back from the other", async (context) => {
    const node = newNode(context)
    Object.assign(node.settings, { "node.workers": 2, "listeners.tcp.port": await freePort() })
    const hasBoth = (dataDir) => async () =>
      /secret\/#.*door/.test(JSON.stringify([await get(dataDir, "rules"), await get(dataDir, "retained")]))
    const second = join(node.data, "worker-2")
    await node.start()
    await deny(node)
    await node.publish("door", "closed-value", true)
    await eventually("the second worker has both", hasBoth(second))
    await node.stop()
    for (const text of ["secret/#", "closed-value"]) node.damage(text, second)
    await node.start()
    await eventually("it has both again", hasBoth(second))
    assert.deepInclude(await node.ctl("store", "status"), { locked: true, losses_total: 2 })
    await node.ctl("store", "accept-losses")
    assert.deepInclude(await node.ctl("store", "status"), { locked: false, losses_total: 0 })
    await node.stop()
  })
})
