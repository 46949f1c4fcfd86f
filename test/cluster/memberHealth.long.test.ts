// Real nodes notice a process that has ended, and settings that differ.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { uniformSettings } from "../../src/config/uniformSettings.ts"
import { eventually } from "../support/eventually.ts"
import { NodeFarm } from "./ClusterNode.ts"

let farm: NodeFarm
beforeEach(() => void (farm = new NodeFarm()))
afterEach(() => farm.close())

describe("a member whose host refuses connections", () => {
  it("counts as dead without the wait of cluster.suspicion_timeout", async () => {
    const a = await farm.start("a@test", "--set", "cluster.suspicion_timeout=10m")
    const b = await farm.start("b@test", "--cluster", a.address)
    const status = async () => (await a.ctlInProcess("cluster", "status")).stdout
    await eventually("its address is known", async () => (await status()).includes(b.address))
    await b.kill()
    await a.logged("cluster: member is dead", "node=b@test")
    assert.match(await status(), /b@test +dead/)
  })
})

describe("settings that should be the same on all nodes", () => {
  it("all exist", () => assert.notInclude([...uniformSettings(defaultSettings).values()], "undefined"))

  it("stand in ctl cluster status while they differ", async () => {
    const file = join(farm.directory, "b.toml")
    writeFileSync(file, "[queue]\ncapacity = 50\n")
    const a = await farm.start("a@test")
    const b = await farm.start("b@test", "--cluster", a.address, "--config", file)
    const different = async () =>
      JSON.parse((await a.ctlInProcess("cluster", "status", "--json")).stdout).different_settings
    // Until the version of the cluster has risen, a node shows 1000 for the automatic capacity.
    await eventually("the difference is known", async () => (await different())[0]?.values[0].value === "0")
    assert.deepStrictEqual(await different(), [{
      key: "queue.capacity",
      values: [{ value: "0", nodes: ["a@test"] }, { value: "50", nodes: ["b@test"] }]
    }])
    assert.match((await a.ctlInProcess("cluster", "status")).stdout, /queue\.capacity +50 +b@test/)

    writeFileSync(file, "[queue]\ncapacity = 0\n")
    assert.strictEqual((await b.ctlInProcess("reload")).code, 0)
    await eventually("the difference is gone", async () => (await different()).length === 0)
  })
})
