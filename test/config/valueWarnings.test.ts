import { assert, describe, it } from "@effect/vitest"
import { Effect, FileSystem } from "effect"
import { loadSettings } from "../../src/app/settings/catalog.ts"
import { withStored } from "../../src/config/stored/withStored.ts"
import type { Environment } from "../../src/config/environment.ts"
import type { Assignment } from "../../src/config/SettingsSource.ts"

const load = (text: string, environment: Environment = {}, flags: ReadonlyArray<Assignment> = []) =>
  Effect.provide(
    loadSettings({ file: "a.toml", environment, flags }),
    FileSystem.layerNoop({ readFile: () => Effect.succeed(new TextEncoder().encode(text)) })
  )

const warningsOf = (...given: Parameters<typeof load>) =>
  Effect.map(load(...given), ({ warnings }) => warnings.join("\n"))

describe("the table of an authenticator", () => {
  const service = `auth_http.auth_req = "http://127.0.0.1:9/user"\nauth_http.acl_req = "http://127.0.0.1:9/acl"`

  it.effect("gets a warning until the lists name it", () =>
    Effect.gen(function* () {
      const link = `${service}\nauthentication.links = ["http"]`
      assert.include(yield* warningsOf(service), `[auth_http] checks nobody, because authentication.links lacks "http"`)
      assert.include(yield* warningsOf(link), "auth_http.acl_req denies nothing, because authorization.sources lacks")
      assert.strictEqual(yield* warningsOf(`${link}\nauthorization.sources = [{ type = "http" }]`), "")
    }))

  it.effect("gets none if the stored lists name it", () =>
    Effect.gen(function* () {
      const stored = new Map([["authentication.links", ["http"]], ["authorization.sources", [{ type: "http" }]]])
      assert.deepStrictEqual((yield* Effect.fromResult(withStored(yield* load(service), stored))).warnings, [])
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

  it.effect("with one underscore between its levels is an error if a protection is missing by that", () =>
    Effect.gen(function* () {
      const environment = { EMQTTD_ACCESS_ANONYMOUS: "nowhere" }
      const line = "EMQTTD_ACCESS_ANONYMOUS is not a setting and has no effect. Did you mean EMQTTD_ACCESS__ANONYMOUS?"
      assert.deepStrictEqual((yield* Effect.flip(load("", environment))).errors, [line])
      assert.strictEqual(yield* warningsOf(`access.anonymous = "nowhere"`, environment), line)
      for (const name of ["EMQTTD_HTTP_PORT", "EMQTTD_LOG_LEVEL"]) {
        assert.include(yield* warningsOf("", { [name]: "tcp://10.0.0.1:18083" }), `${name} is not a setting`)
      }
    }))

  it.effect("gets no warning for what is usual or harmless", () =>
    Effect.gen(function* () {
      const environment = {
        EMQTTD_AUTHENTICATION__LINKS: "jwt",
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
