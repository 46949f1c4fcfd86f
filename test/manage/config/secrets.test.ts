// A stored secret reaches only the server for which it was written, and no backup over the network has it.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { generateKeyPairSync } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { ApiClient } from "../../cluster/ApiClient.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { anonymousGets, concerns, get, patch } from "./calls.ts"

const endings: Array<() => unknown> = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const start = async (toml = "", flags = {}) => {
  const node = await startInnerBroker(fromToml(toml, flags))
  endings.push(() => node.stop())
  return node
}

// No message rule uses this sink, so the broker does not connect.
const sink = { type: "postgres", url: "postgres://u@one.example/d", tls: true }
const invalidKeys = ({ body }: { body: { faults?: Array<{ key: string }> } }) => body.faults?.map(({ key }) => key)

describe("a stored secret", () => {
  it("does not follow a new address if the change names it twice", async () => {
    const node = await start()
    await patch(node, { set: { "sinks.s": { ...sink, password: "hunter" } } })
    const set = { "sinks.s.password": "new", "sinks.s": { url: "postgres://u@two.example/d", password: "********" } }
    assert.deepStrictEqual(invalidKeys(await patch(node, { set })), ["sinks.s.password"])
  })

  it("has to be written again if a removed key weakens TLS", async () => {
    const node = await start()
    await patch(node, { set: { "sinks.s": { ...sink, password: "hunter" } } })
    const unset = ["sinks.s.tls"]
    assert.deepStrictEqual(invalidKeys(await patch(node, { unset })), ["sinks.s.password"])
    assert.strictEqual((await patch(node, { unset, set: { "sinks.s.password": "hunter" } })).status, 200)
  })

  it("is not needed to return to the TLS of the file", async () => {
    const node = await start(`[sinks.s]\ntype = "postgres"\nurl = "${sink.url}"\npassword = "hunter"`)
    assert.strictEqual((await patch(node, { set: { "sinks.s.tls": true } })).status, 200)
    assert.strictEqual((await patch(node, { unset: ["sinks.s.tls"] })).status, 200)
  })
})

type Call = (method: string, path: string) => ReturnType<typeof adminCall>

const backUp = async (call: Call) => {
  const { id, left_out, stores } = (await call("POST", "/api/v1/backups")).body
  const copies: Array<Buffer> = []
  const hasConfig: Array<boolean> = []
  for (const { member } of stores) {
    let piece = { size: null, bytes: "" }
    while (piece.size === null) piece = (await call("GET", `/api/v1/backups/${id}/stores/${member}`)).body
    hasConfig.push(JSON.stringify(piece).includes("# in the file"))
    copies.push(Buffer.from(piece.bytes, "base64"))
    assert.strictEqual(copies.at(-1)?.length, piece.size)
  }
  await call("DELETE", `/api/v1/backups/${id}`)
  return { left_out, copies, hasConfig }
}

describe("a backup of a cluster", () => {
  it("has secrets and keys only for the local ctl, and a restored node names the missing ones", async () => {
    const cluster = new BrokerCluster((settings) =>
      fromToml("# in the file", {
        "node.name": settings.node.name,
        "cluster.listen": settings.cluster.listen,
        "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join()
      })(settings)
    )
    endings.push(() => cluster.stop())
    const [a] = await cluster.start("a@t", "b@t")
    assert.isDefined(a)
    const content = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }).toString()
    const { name } = (await adminCall(a, "POST", "/api/v1/files", { name: "key", content })).body
    await patch(a, { set: { "sinks.s": { ...sink, password: "hunter-1" }, "access.anonymous": "nowhere" } })
    await patch(a, { set: { "sinks.s.password": "hunter-2" } })
    const secrets = ["hunter-1", "hunter-2", content]
    const secretsIn = (copy: Buffer) => secrets.filter((secret) => copy.includes(secret))

    const local = await backUp((method, path) => adminCall(a, method, path))
    assert.deepStrictEqual([local.left_out, local.copies.map(secretsIn)], [undefined, [secrets, secrets]])
    const http = new ApiClient(a.broker)
    const remote = await backUp((method, path) => http.call(method, path))
    assert.deepStrictEqual([remote.left_out, remote.copies.map(secretsIn)], [["sinks.s.password", name], [[], []]])
    assert.deepStrictEqual([local.hasConfig, remote.hasConfig], [[true, true], [false, false]])

    const data = mkdtempSync(join(tmpdir(), "emqttd-restored-"))
    endings.push(() => rmSync(data, { recursive: true }))
    writeFileSync(join(data, "store.sqlite"), remote.copies[0] ?? "")
    const restored = await start("", { "node.data_dir": data })
    assert.strictEqual(await anonymousGets(restored.broker.addresses[0]?.port ?? 0), 0x87)
    assert.match((await concerns(restored)).join(), /sinks\.s\.password: \*{8} hides a secret/)
    assert.strictEqual((await patch(restored, { set: { "sinks.s.password": "hunter-2" } })).status, 200)
    assert.deepStrictEqual([(await get(restored, "config")).revision, await concerns(restored)], [3, []])
  })
})
