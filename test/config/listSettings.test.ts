// Each setting in force stands in the list with the location that set it.
import { assert, describe, it } from "@effect/vitest"
import { Redacted } from "effect"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { listSettings } from "../../src/config/listSettings.ts"

const read = (settings: Settings, origins: Record<string, string>) => ({
  settings,
  originOf: (path: ReadonlyArray<string>) => origins[path.join(".")]
})
const withCapacity = (capacity: number): Settings => ({
  ...defaultSettings,
  queue: { ...defaultSettings.queue, capacity }
})
const find = (list: ReturnType<typeof listSettings>, key: string) => list.find((one) => one.key === key)

describe("listSettings", () => {
  it("names file, variable, flag or default", () => {
    const settings = withCapacity(5)
    const list = listSettings(settings, [read(settings, { "queue.capacity": "a.toml:3" })])
    assert.deepStrictEqual(find(list, "queue.capacity"), { key: "queue.capacity", value: 5, origin: "a.toml:3" })
    assert.deepStrictEqual(find(list, "log.repeat_interval"), {
      key: "log.repeat_interval",
      value: "10s",
      origin: "default"
    })
  })

  it("names the location of the start for a setting that a reload could not change", () => {
    const loaded = [
      read(withCapacity(6), { "queue.capacity": "a.toml:9" }),
      read(withCapacity(5), { "queue.capacity": "a.toml:3" })
    ]
    assert.strictEqual(find(listSettings(withCapacity(5), loaded), "queue.capacity")?.origin, "a.toml:3")
    assert.strictEqual(find(listSettings(withCapacity(6), loaded), "queue.capacity")?.origin, "a.toml:9")
    assert.strictEqual(find(listSettings(withCapacity(7), loaded), "queue.capacity")?.origin, "set by the broker")
  })

  it("has the values of a plugin that JSON does not know", () => {
    const values = { since: new Date(0), most: Infinity }
    const list = listSettings({ ...defaultSettings, plugin_settings: [{ name: "a", inProcess: false, values }] }, [])
    assert.strictEqual(find(list, "plugin_settings.a.since")?.value, "1970-01-01T00:00:00.000Z")
    assert.isNull(find(list, "plugin_settings.a.most")?.value)
  })

  it("shows no secret", () => {
    const settings = {
      ...defaultSettings,
      auth_postgres: { ...defaultSettings.auth_postgres, password: Redacted.make("geheim") },
      cluster: { ...defaultSettings.cluster, secret: "geheimnis-geheimnis" }
    }
    const list = listSettings(settings, [])
    assert.notInclude(JSON.stringify(list), "geheim")
    assert.strictEqual(find(list, "auth_postgres.password")?.value, "********")
  })
})
