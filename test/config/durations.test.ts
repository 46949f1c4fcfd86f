// A duration needs its unit in every source. One that was stored without it keeps its meaning.
import { assert, describe, it } from "@effect/vitest"
import { Effect, FileSystem, Result, type Schema } from "effect"
import { catalog, loadSettings } from "../../src/app/settings/catalog.ts"
import type { Environment } from "../../src/config/environment.ts"
import { isDuration } from "../../src/config/settingCodecs.ts"
import type { Assignment } from "../../src/config/SettingsSource.ts"
import { changeValues } from "../../src/config/stored/changeValues.ts"
import { noRevision } from "../../src/config/stored/Revision.ts"
import { shownValue } from "../../src/config/stored/shownValues.ts"
import { withUnits } from "../../src/config/stored/withUnits.ts"
import { withStored } from "../../src/config/stored/withStored.ts"
import type { Fields, Setting } from "../../src/config/table.ts"
import { readOptions } from "../../src/library/readOptions.ts"
import { exportToml } from "../../src/manage/config/handlers.ts"

const load = (text: string, environment: Environment = {}, flags: ReadonlyArray<Assignment> = []) =>
  Effect.provide(
    loadSettings({ file: "a.toml", environment, flags }),
    FileSystem.layerNoop({ readFile: () => Effect.succeed(new TextEncoder().encode(text)) })
  )

const errorsOf = (...given: Parameters<typeof load>) => Effect.runSync(Effect.flip(load(...given))).errors
const withValues = (values: Record<string, Schema.Json>) =>
  Result.getOrThrow(withStored(Effect.runSync(load("")), new Map(Object.entries(values))))

const settingsIn = (fields: Fields): ReadonlyArray<Setting> =>
  Object.values(fields).flatMap((one) => [one, ...settingsIn(one.fields ?? {})])
const durations = Object.values(catalog.sections).flatMap(({ fields }) => settingsIn(fields))
  .flatMap((setting) => isDuration(setting.codec.shape) ? [{ setting, least: setting.codec.shape.minimum || 1 }] : [])

const key = "session.persistent_expiry"
const message = `expected a duration with a unit, got 3600. Write "3600s" for seconds, or "3600ms" for milliseconds`

describe("a duration without a unit", () => {
  it("is refused in a file, a variable, a flag and the options of the library", () => {
    assert.deepStrictEqual(errorsOf(`${key} = 3600`), [`a.toml:1: ${key}: ${message}`])
    assert.deepStrictEqual(errorsOf(`${key} = "3600"`), [`a.toml:1: ${key}: ${message}`])
    const variable = "EMQTTD_SESSION__PERSISTENT_EXPIRY"
    assert.deepStrictEqual(errorsOf("", { [variable]: "3600" }), [`${variable}: ${key}: ${message}`])
    const flag = { path: key.split("."), value: "3600", origin: "--set" }
    assert.deepStrictEqual(errorsOf("", {}, [flag]), [`--set: ${key}: ${message}`])
    assert.throws(() => readOptions({ session: { persistent_expiry: "3600" } }), message)
  })

  it.each([
    [{ [key]: 3600 }, key],
    [{ [key]: "3600" }, key],
    [{ session: { persistent_expiry: 3600 } }, key],
    [{ [`zones.a.${key}`]: 3600 }, `zones.a.${key}`],
    [{ "shared.groups": [{ name: "a", ack_timeout: 3600 }] }, "shared.groups.0.ack_timeout"],
    [{ "shared.groups": `[{ name = "a", ack_timeout = 3600 }]` }, "shared.groups.0.ack_timeout"]
  ])("is refused in the change %j", (set, key) => {
    assert.deepStrictEqual(changeValues(catalog, new Map(), { set }), Result.fail([{ key, message }]))
  })

  it("is refused by every setting, which takes it as milliseconds if it is stored", () => {
    assert.isAbove(durations.length, 80)
    for (const { least, setting } of durations) {
      const { codec: { read }, key } = setting
      for (const value of [least, String(least)]) {
        assert.isUndefined(read?.(value), key)
        assert.strictEqual(read?.(withUnits(setting, value)), least, key)
      }
    }
  })

  it("may be 0", () => {
    for (const zero of ["0", `"0"`]) {
      assert.strictEqual(
        Effect.runSync(load(`authentication.cache_ttl = ${zero}`)).settings.authentication.cacheTtlMillis,
        0
      )
    }
    assert.isTrue(Result.isSuccess(changeValues(catalog, new Map(), { set: { "authentication.cache_ttl": 0 } })))
  })

  it("gets only spellings that the setting accepts", () => {
    assert.match(errorsOf("node.shutdown_timeout = 1500").join(), /Write "1500ms" for milliseconds$/)
    assert.match(
      errorsOf("connection.connect_timeout = 1.5").join(),
      /Write "1.5s" for seconds, or "1.5m" for minutes$/
    )
    assert.match(errorsOf("connection.connect_timeout = 99999999").join(), /expected a duration from "100ms" to "10m"/)
  })
})

describe("a stored duration without a unit", () => {
  const old = { [key]: "86400", "shared.groups": [{ name: "a", ack_timeout: 600_000 }] }
  const values = new Map<string, Schema.Json>(Object.entries(old))

  it("keeps its meaning, and does not hold up the change of another key", () => {
    const changed = Result.getOrThrow(changeValues(catalog, values, { set: { "queue.capacity": 5 } }))
    const { session, shared } = withValues(Object.fromEntries(changed.values)).settings
    assert.deepStrictEqual([session.persistentExpiryMillis, shared.groups[0]?.ackTimeoutMillis], [86_400, 600_000])
  })

  it("is shown and exported with its unit", () => {
    assert.deepStrictEqual(shownValue(catalog, "shared.groups", old["shared.groups"]), [{
      name: "a",
      ack_timeout: "600000ms"
    }])
    const exported = exportToml(Effect.runSync(load("")), { ...noRevision, values })
    assert.strictEqual(Effect.runSync(load(exported)).settings.session.persistentExpiryMillis, 86_400)
  })

  it("gets a warning only if it looks like seconds", () => {
    assert.deepStrictEqual(withValues(old).warnings, [
      `stored: ${key}: 86400 was stored without a unit, so it means 86.4 seconds. ` +
      `Set "1d" for 86400 seconds, or "86400ms" to keep it`
    ])
    for (
      const [values, isDoubtful] of [
        [{ [key]: 31_536_000 }, true],
        [{ "session.max_expiry": 3600 }, true],
        [{ "auth_jwt.leeway": 30, "authentication.links": ["jwt"] }, true],
        [{ "authorization.cache_ttl": 300 }, true],
        [{ "sys.interval": 3600 }, true],
        [{ [`zones.a.${key}`]: 3600 }, true],
        [{ "shared.groups": [{ name: "a", ack_timeout: 1800 }] }, true],
        [{ [key]: 86_400_000 }, false],
        [{ [key]: "86400ms" }, false],
        [{ "sys.interval": 1000 }, false],
        [{ "sys.interval": 0 }, false]
      ] as const
    ) assert.strictEqual(withValues(values).warnings.length, Number(isDoubtful), JSON.stringify(values))
  })
})
