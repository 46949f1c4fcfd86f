// A node starts with its stored settings, and also if they do not work any more.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { revisionAfter } from "../../../src/config/stored/Revision.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { anonymousGets, concerns, get, listener, occupy, openListeners, patch } from "./calls.ts"

let data: string
let node: InnerBroker
const start = async (toml = "", flags = {}) =>
  void (node = await startInnerBroker(fromToml(toml, { "node.data_dir": data, ...flags })))
const restart = async (toml = "", flags = {}) => {
  await node.stop()
  await start(toml, flags)
}
const store = async (set: object) => assert.strictEqual((await patch(node, { set })).status, 200)

/** Stores a revision that this node has not checked, as one of another node is. */
const receive = (set: Record<string, string | number>) => {
  const { nodeSettings: { revisions }, services: { journal } } = node.broker
  const values = new Map([...revisions.latest.values, ...Object.entries(set)])
  const revision = revisionAfter(revisions.latest, { author: "ann", node: "b", time: 0, settles: [], values })
  return Effect.runPromise(awaitBatch(journal, revisions.add(revision)))
}

beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), "emqttd-stored-"))
  mkdirSync(join(data, "files"))
  await start()
})
afterEach(async () => {
  await node.stop()
  rmSync(data, { recursive: true, force: true })
})

describe("a start", () => {
  it("applies the stored settings, also those that need one", async () => {
    await store({ ...listener("b"), "router.topic_cache": 512, "access.anonymous": "nowhere", "http.path": "/x" })
    await restart()
    assert.deepStrictEqual(openListeners(node), ["b", "tcp"])
    assert.strictEqual(node.broker.services.settings.router.topicCache, 512)
    assert.strictEqual(node.broker.httpAddresses[0]?.path, "/x")
    assert.strictEqual(await anonymousGets(node.broker.addresses[0]?.port ?? 0), 0x87)
    assert.deepStrictEqual(await concerns(node), [])
  })

  it("never binds an HTTP port that the stored settings have closed", async () => {
    const port = await freePort()
    const toml = `[http_listeners.lab]\nport = ${port}`
    await restart(toml)
    await store({ "http_listeners.lab.enabled": false })
    const free = await occupy(port)
    await restart(toml).finally(free)
    assert.notInclude(node.lines.join(), "http_listeners.lab")
    await restart(toml, { "admin.stored_settings": "off" })
    assert.include(node.broker.httpAddresses.map((one) => one.port), port)
  })

  it("leaves out a listener whose port is in use, keeps the rest, and opens it when the port is free", async () => {
    const port = await freePort()
    const rule = {
      "message_rules.a": { sql: `SELECT * FROM "a"`, sink: "z" },
      "sinks.z": { type: "file", path: "a.jsonl" }
    }
    await store({ ...rule, ...listener("b", port), ...listener("c"), "access.anonymous": "nowhere" })
    await node.stop()
    const free = await occupy(port)
    await start()
    assert.deepStrictEqual(openListeners(node), ["c", "tcp"])
    assert.lengthOf(node.broker.currentSettings.message_rules, 1)
    assert.strictEqual(await anonymousGets(node.broker.addresses[0]?.port ?? 0), 0x87)
    assert.match(
      (await concerns(node)).join(),
      /revision 1: listeners\.b\.port: .* without the stored settings of listeners\.b\./
    )
    assert.include(node.lines.join(), "stored settings not applied")

    await free()
    await Effect.runPromise(node.broker.nodeSettings.applyLatest())
    assert.deepStrictEqual([openListeners(node), await concerns(node)], [["b", "c", "tcp"], []])
  })

  it("lets no client in if the stored access rules are gone, until ctl has repaired that", async () => {
    writeFileSync(join(data, "files/acl"), "topic read a/#\n")
    await store({ "authorization.sources": "mosquitto:acl" })
    rmSync(join(data, "files/acl"))
    await restart()
    assert.deepStrictEqual([openListeners(node), node.broker.currentSettings.http.usersOf], [[], ""])
    assert.match((await concerns(node)).join(), /no such file.*keeps all MQTT listeners closed/)

    assert.strictEqual((await patch(node, { unset: ["authorization"] })).status, 200)
    assert.deepStrictEqual([openListeners(node), await concerns(node)], [["tcp"], []])
  })

  it("keeps a listener of the file closed if its stored authentication is left out", async () => {
    writeFileSync(join(data, "files/passwords"), "")
    await store({
      "auth_password_file.path": "passwords",
      "listeners.tcp.authentication": "password_file",
      ...listener("b")
    })
    rmSync(join(data, "files/passwords"))
    await restart()
    assert.notInclude(openListeners(node), "tcp")
  })

  it("leaves out what collides with a changed file", async () => {
    const port = await freePort()
    await store(listener("b", port))
    await restart(`[listeners.own]\naddress = "127.0.0.1"\nport = ${port}`)
    assert.deepStrictEqual(openListeners(node), ["own", "tcp"])
  })

  it("leaves out a listener on the port of the cluster", async () => {
    const port = await freePort()
    await store(listener("b", port))
    await restart("", { "cluster.listen": `127.0.0.1:${port}` })
    assert.deepStrictEqual(openListeners(node), ["tcp"])
    assert.match((await concerns(node)).join(), /listeners\.b\.port: cannot listen/)
  })

  it("leaves out a listener whose address is that of another one in other words", async () => {
    const port = await freePort()
    await store(listener("b", port))
    await restart(`[listeners.own]\naddress = "127.1"\nport = ${port}`)
    assert.deepStrictEqual(openListeners(node), ["own", "tcp"])
  })

  it("gives access rules of the file their stored table", async () => {
    await store({ "auth_http.acl_req": `http://127.0.0.1:${await freePort()}/acl` })
    await restart(`[authorization]\nsources = [{ type = "http" }]`)
    assert.deepStrictEqual([openListeners(node), await concerns(node)], [["tcp"], []])
  })

  it("returns to the revision that the node had, if a later one has a key that it does not know", async () => {
    await store(listener("b"))
    await receive({ "limits.of_a_later_release": "hunter", "limits.message_rate": 1 })
    await restart()
    const config = await get(node, "config")
    assert.deepStrictEqual([config.revision, config.nodes[0].revision, openListeners(node)], [2, 1, ["b", "tcp"]])
    assert.strictEqual(node.broker.currentSettings.limits.messageRate, 0)
    assert.notInclude(JSON.stringify([config, node.lines]), "hunter")
    assert.strictEqual((await patch(node, { unset: ["limits.of_a_later_release"] })).body.nodes[0].state, "applied")
  })

  it("goes without the stored settings by a flag, says so, and takes a repair", async () => {
    await store({ ...listener("b"), "access.anonymous": "nowhere" })
    await restart("", { "admin.stored_settings": "ignore" })
    assert.deepStrictEqual(openListeners(node), ["tcp"])
    assert.match(node.lines.join(), /stored settings ignored .*access rules are not in force/)
    assert.lengthOf(await concerns(node), 1)
    assert.strictEqual((await patch(node, { unset: ["access"] })).body.nodes[0].state, "ignored")
    await restart()
    assert.deepStrictEqual([openListeners(node), node.broker.currentSettings.access.anonymous], [
      ["b", "tcp"],
      "loopback"
    ])
  })
})
