// The upgrade steps of plugins are open only where there is evidence, and each of their choices ends them.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { upgradeSteps } from "../../../src/features/plugins/upgradeSteps.ts"
import { eventually } from "../../support/eventually.ts"
import { loadToml } from "../../support/loadToml.ts"
import { type PluginBroker, withPlugins } from "./support.ts"

const files = { "door.js": `export default { api: 1, hooks: { onConnect() { throw new Error("broken") } } }` }

const openWith = async ({ broker, directory }: PluginBroker, lines: ReadonlyArray<string>) => {
  const loaded = loadToml([`plugins.directory = ${JSON.stringify(directory)}`, ...lines].join("\n"))
  const found = await Effect.runPromise(
    Effect.forEach(upgradeSteps, ({ find }) => find({ loaded, store: broker.engine }))
  )
  return new Map(upgradeSteps.flatMap(({ name }, index) => found[index] ? [[name, found[index].choices] as const] : []))
}

const expectOpen = async (at: PluginBroker, lines: ReadonlyArray<string>, names: ReadonlyArray<string>) => {
  const open = await openWith(at, lines)
  assert.deepStrictEqual([...open.keys()], names)
  for (const [name, choices] of open) {
    for (const { line } of choices) assert.isFalse((await openWith(at, [...lines, line])).has(name), line)
  }
}

it("asks about the policies once a plugin has failed", () =>
  withPlugins({ files, plugins: { onFailure: "pass" } }, async (at) => {
    await expectOpen(at, [], [])
    await at.connect(5)
    await eventually("the alert is stored", async () => (await openWith(at, [])).size > 0)
    await expectOpen(at, [], ["plugins_on_failure"])
    await expectOpen(at, [`plugins.time_limit = "200ms"`], ["plugins_on_failure", "plugins_on_timeout"])
  }))

it("asks about onConnect if MQTT users can use HTTP", () =>
  withPlugins({ files }, async (at) => {
    const users = `authentication.links = ["users"]`
    await expectOpen(at, [users], ["plugins_on_connect_over_http"])
    await expectOpen(at, [users, "http.enabled = false"], [])
    at.write("door.js", "export default { api: 1, hooks: { onSubscribe() {} } }")
    await expectOpen(at, [users], [])
  }))
