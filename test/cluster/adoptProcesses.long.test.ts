// `emqttd ctl cluster adopt` with real processes and files.
import { assert, describe, it } from "@effect/vitest"
import { cpSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { eventually } from "../support/eventually.ts"
import { putToSleep, sendToAll, StoredNode, twoNodes, wakeAll } from "./StoredNode.ts"

const soon = ["--set", "cluster.suspicion_timeout=1s", "--set", "cluster.max_backoff=500ms"]

const refusal = async (node: StoredNode, ...args: ReadonlyArray<string>): Promise<string> => {
  const { code, stderr } = await node.run("ctl", "cluster", "adopt", ...args)
  assert.strictEqual(code, 1, stderr)
  return stderr
}

describe("cluster adopt", { timeout: 120_000 }, () => {
  it("recovers the stores of a node with workers, and fences the original of the adopted copy", async () => {
    const nodes = await twoNodes(...soon)
    using a = nodes[0], b = nodes[1]
    await Promise.all([a.start(1), b.start(2)])
    await a.linked(3)
    await putToSleep(b.port)
    await sendToAll(a.port, "early")
    assert.match(await refusal(a, b.data), /a running node or adoption uses this store/)
    assert.match(await refusal(a, b.directory), /there is no store/)
    await b.kill()
    await eventually("b is dead", async () => (await a.members()).filter((one) => one.includes(" dead ")).length === 2)
    await sendToAll(a.port, "kept")
    const copy = join(b.directory, "copy")
    cpSync(b.data, copy, { recursive: true, filter: (file) => !file.endsWith(".sock") })

    const { stores } = JSON.parse(await a.succeeds("ctl", "cluster", "adopt", copy, "--dry-run", "--json"))
    assert.deepStrictEqual(stores.map(({ member }) => member), ["b-1@test", "b-2@test"])
    assert.strictEqual(stores[0].sessions + stores[1].sessions, 24)
    assert.notInclude(readdirSync(copy), "store.sqlite.adopted")
    assert.match(await a.succeeds("ctl", "cluster", "adopt", copy), /adopted: b-2@test, on a@test/)
    assert.deepStrictEqual(await a.members(), ["a@test alive self"])
    await wakeAll(a.port, ["early", "kept"])
    assert.match(await refusal(a, copy), /has adopted this store before/)
    assert.match(await refusal(a, b.data), /has adopted another copy of this store before/)

    await a.stop()
    await a.start(1)
    await b.start(2)
    await a.linked(3)
    await wakeAll(b.port, [])
    const [folder = ""] = readdirSync(b.data).filter((name) => name.startsWith("adopted-"))
    await eventually("the alert", async () => (await b.run("ctl", "alerts", "list")).stdout.includes(folder))
    const exported = join(b.directory, "adopted.ndjson")
    await b.runOn(join(b.data, folder), "store", "export", exported)
    assert.match(readFileSync(exported, "utf8"), /^{"session":.*"device-\d+"/m)
  })

  it("refuses the store of another cluster", async () => {
    const [nodes, others] = [await twoNodes(...soon), await twoNodes(...soon, "--set", "cluster.name=other")]
    using a = nodes[0], b = others[1]
    for (const unused of [nodes[1], others[0]]) rmSync(unused.directory, { recursive: true })
    await Promise.all([a.start(1), b.start(1)])
    await putToSleep(b.port)
    await b.stop()
    assert.match(await refusal(a, b.data), /its store is of another cluster/)
  })
})
