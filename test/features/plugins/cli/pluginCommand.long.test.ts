// `emqttd plugin` and `emqttd ctl plugins` as processes, from a new plugin to a broker that uses it.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { pluginTypesModule, typesBesideExamples } from "../../../../scripts/pluginTypes.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"
import { projectRoot } from "../../../support/brokerCommand.ts"
import { TestClient } from "../../../support/TestClient.ts"

let directory = ""
beforeAll(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-plugin-command-"))
})
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

const emqttd = (...args: ReadonlyArray<string>) => run(args, { cwd: directory })
const write = (name: string, text: string) => fs.writeFileSync(path.join(directory, name), text)

it("the types for editors are those of the broker: else run scripts/pluginTypes.ts", () => {
  const read = (file: string) => fs.readFileSync(path.join(projectRoot, file), "utf8")
  assert.strictEqual(read("packaging/generated/pluginTypes.ts"), pluginTypesModule())
  assert.strictEqual(read(typesBesideExamples), read("src/features/plugins/PluginApi.ts"))
})

describe("emqttd plugin", () => {
  it("new writes a plugin that runs, and never over another one", async () => {
    const made = await emqttd("plugin", "new", "humidity", "--directory", "plugins")
    assert.strictEqual(made.code, 0, made.stderr)
    assert.deepStrictEqual(fs.readdirSync(path.join(directory, "plugins")).toSorted(), [
      "emqttd-plugin.d.ts",
      "humidity.ts"
    ])
    assert.strictEqual((await emqttd("plugin", "new", "humidity", "--directory", "plugins")).code, 74)
    assert.strictEqual((await emqttd("plugin", "new", "../x")).code, 2)
  })

  it("test shows what the plugin does with a message", async () => {
    const tried = (topic: string, message: string, file = "plugins/humidity.ts") =>
      emqttd("plugin", "test", file, "--topic", topic, "--message", message)
    write("emqttd.toml", `plugins.time_limit = "30s"`)
    const dropped = await tried("sensors/a", `{"humidity":120}`)
    assert.match(dropped.stdout, /^log warning: .*120 %\ndropped: /, dropped.stderr)
    assert.match((await tried("sensors/a", "x")).stdout, /^unchanged/)
    const other = await tried("other", "x")
    assert.deepStrictEqual([other.code, /its topics are sensors\/#/.test(other.stderr)], [1, true])
    fs.rmSync(path.join(directory, "emqttd.toml"))
    write("loop.js", `export default { api: 1, topics: ["#"], hooks: { onMessage() { for (;;) {} } } }`)
    assert.match((await tried("a", "x", "loop.js")).stderr, /not responded within plugins\.time_limit \(1000 ms\)/)
    write("error.js", `export default {\n  api: 1,\n  hooks: { onMessage( }\n}`)
    const failed = await tried("a", "x", "error.js")
    assert.strictEqual(failed.code, 78)
    assert.match(failed.stderr, /^emqttd: error\.js: .*3\D+23/)
  })
})

describe("emqttd check", () => {
  it("warns of a guard that lets everybody pass if it fails", async () => {
    fs.mkdirSync(path.join(directory, "guards"))
    write("guards/door.js", "export default { api: 1, hooks: { onConnect() {} } }")
    const check = (more: string) => {
      write("guards.toml", `[plugins]\ndirectory = "guards"\n${more}`)
      return emqttd("check", "--config", "guards.toml")
    }
    const open = await check(`on_failure = "pass"`)
    assert.strictEqual(open.code, 0)
    assert.include(open.stderr, `warning: The plugin door has onConnect, but plugins.on_failure is "pass"`)
    assert.deepInclude(await check(""), { code: 0, stderr: "" })
  })
})

describe("emqttd ctl plugins", () => {
  it("list, unload and load respond as the original did", async () => {
    write("emqttd.toml", `[plugins]\ndirectory = "plugins"\ntime_limit = "30s"\n`)
    const broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0"], { cwd: directory })
    try {
      const port = Number((await broker.told(/tcp:\/\/127\.0\.0\.1:(\d+)/))[1])
      await broker.told(/is ready/)
      const list = async () => (await emqttd("ctl", "plugins", "list")).stdout
      const info = "Plugin(humidity, version=1.0.0, description=Drops readings that no sensor can have, active=true)\n"
      assert.strictEqual(await list(), info)
      const client = await (await TestClient.open(port, 5)).connect()
      await client.subscribe("#")
      await client.publish("sensors/a", `{"humidity":120}`, { qos: 1 })
      await client.expectNothing()
      const unloaded = await emqttd("ctl", "plugins", "unload", "humidity")
      assert.strictEqual(unloaded.stdout, "Plugin humidity unloaded successfully.\n", unloaded.stderr)
      assert.match(await list(), /^Plugin\(humidity, .*active=false\) unloaded$/m)
      client.send({
        cmd: "publish",
        topic: "sensors/a",
        payload: `{"humidity":120}`,
        qos: 0,
        dup: false,
        retain: false
      })
      await client.receive("publish", { topic: "sensors/a" })
      const loaded = await emqttd("ctl", "plugins", "load", "humidity")
      assert.strictEqual(loaded.stdout, "Start apps: [humidity]\nPlugin humidity loaded successfully.\n", loaded.stderr)
      const { plugins } = JSON.parse((await emqttd("ctl", "plugins", "list", "--json")).stdout)
      assert.deepInclude(plugins[0], { name: "humidity", state: "running", in_process: false })
      assert.strictEqual(plugins[0].results.dropped, 1)
      assert.strictEqual((await emqttd("ctl", "plugins", "load", "../error")).code, 1)
      client.drop()
    } finally {
      broker.signal("SIGTERM")
      await broker.ended
    }
  })
})
