import { assert, describe, it } from "@effect/vitest"
import { Effect, FileSystem, Result } from "effect"
import { catalog, loadSettings } from "../../src/app/settings/catalog.ts"
import type { Environment } from "../../src/config/environment.ts"
import type { Assignment } from "../../src/config/SettingsSource.ts"
import { changeValues } from "../../src/config/stored/changeValues.ts"
import { withStored } from "../../src/config/stored/withStored.ts"

const load = (text: string, environment: Environment = {}, flags: ReadonlyArray<Assignment> = []) =>
  Effect.provide(
    loadSettings({ file: "a.toml", environment, flags }),
    FileSystem.layerNoop({ readFile: () => Effect.succeed(new TextEncoder().encode(text)) })
  )

const warningsOf = (...given: Parameters<typeof load>) =>
  Effect.map(load(...given), ({ warnings }) => warnings.join("\n"))

describe("a duration without a unit", () => {
  const path = ["session", "persistent_expiry"]
  const line = `session.persistent_expiry: 86400 has no unit, so it means 86.4 seconds. ` +
    `Write "1d" for 86400 seconds, or "86400ms" to keep it`

  it.effect("keeps its meaning, and gets a warning from each source", () =>
    Effect.gen(function* () {
      const { settings, warnings } = yield* load("[session]\npersistent_expiry = 86400")
      assert.strictEqual(settings.session.persistentExpiryMillis, 86_400)
      assert.deepStrictEqual(warnings, [`a.toml:2: ${line}`])
      const variable = "EMQTTD_SESSION__PERSISTENT_EXPIRY"
      assert.strictEqual(yield* warningsOf("", { [variable]: "86400" }), `${variable}: ${line}`)
      assert.strictEqual(yield* warningsOf("", {}, [{ path, value: "86400", origin: "--set" }]), `--set: ${line}`)
      const { values } = Result.getOrThrow(changeValues(catalog, new Map(), { set: { [path.join(".")]: 86_400 } }))
      const stored = withStored(yield* load(""), values)
      assert.deepStrictEqual(Result.getOrThrow(stored).warnings, [`stored: ${line}`])
      assert.strictEqual(yield* warningsOf("[session]\npersistent_expiry = 86400", { [variable]: "1d" }), "")
    }))

  it.effect("gets a warning only if it looks like seconds", () =>
    Effect.gen(function* () {
      for (
        const [text, isDoubtful] of [
          ["session.persistent_expiry = 31536000", true],
          ["session.max_expiry = 3600", true],
          ["auth_jwt.leeway = 30", true],
          ["authorization.cache_ttl = 300", true],
          ["sys.interval = 3600", true],
          ["zones.a.session.persistent_expiry = 3600", true],
          ["[[shared.groups]]\nname = 'a'\nack_timeout = 1800", true],
          ["session.persistent_expiry = 86400000", false],
          ["session.persistent_expiry = '86400ms'", false],
          ["sys.interval = 1000", false],
          ["sys.interval = 0", false],
          ["cluster.probe_timeout = 250", false],
          ["store.gather = 5", false]
        ] as const
      ) assert.strictEqual((yield* warningsOf(text)).includes("has no unit"), isDoubtful, text)
    }))
})

describe("a variable", () => {
  it.effect("gets a warning that names the cause, but not the value", () =>
    Effect.gen(function* () {
      for (
        const [value, cause] of [
          [`"sesame"`, "is in quotes"],
          ["'sesame'", "is in quotes"],
          ["sesame\r", "ends with a carriage return"],
          ["sesame\n", "ends with a line break"],
          ["sesame # ours", "has a # comment"],
          ["sesame ", "begins or ends with a blank"],
          ["${SESAME}", "is the name of a variable"]
        ] as const
      ) {
        const warnings = yield* warningsOf("", { EMQTTD_AUTH_JWT__SECRET: value })
        assert.include(warnings, `EMQTTD_AUTH_JWT__SECRET: its value ${cause}`)
        assert.notMatch(warnings, /sesame/i)
      }
      assert.include(yield* warningsOf("", { EMQTTD_ACCESS__REFUSED_SUBSCRIPTIONS: `["a", "b"]` }), "is in brackets")
    }))

  it.effect("gets no warning for what is usual or harmless", () =>
    Effect.gen(function* () {
      const environment = {
        EMQTTD_AUTH_JWT__SECRET: `"se#sa'me`,
        EMQTTD_ACCESS__REFUSED_SUBSCRIPTIONS: "a/#, #, $SYS/#\r",
        EMQTTD_SESSION__MAX_INFLIGHT: "5\r"
      }
      assert.strictEqual(yield* warningsOf("", environment), "")
    }))

  it.effect("that is invalid has the cause in its error", () =>
    Effect.gen(function* () {
      const { errors } = yield* Effect.flip(load("", { EMQTTD_LOG__LEVEL: "info\r", EMQTTD_SYS__INTERVAL: `"1m"` }))
      assert.match(
        errors.join("\n"),
        /got "info\\r"; its value ends with a carriage return.*\n.*its value is in quotes/
      )
    }))
})
