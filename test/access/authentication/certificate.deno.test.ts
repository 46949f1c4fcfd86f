import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { AuthResult, Credentials } from "../../../src/access/authentication/Authenticator.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { credentials } from "./tokens.ts"
import { authenticatorParts, makeAuthenticators } from "../../support/authenticatorParts.ts"

const [listener] = defaultSettings.listeners
const listeners = listener === undefined ? [] : [
  { ...listener, name: "by_subject", certificateAs: "user_name_dn" as const },
  { ...listener, name: "tls", certificateAs: "user_name_cn" as const }
]

const authenticatorsOf = (change: Partial<Settings["auth_certificate"]>) =>
  Effect.provide(
    makeAuthenticators({
      ...defaultSettings,
      listeners,
      authentication: { ...defaultSettings.authentication, links: ["certificate"] },
      auth_certificate: { ...defaultSettings.auth_certificate, ...change }
    }, authenticatorParts()),
    NodeFileSystem.layer
  )

const ask = (change: Partial<Settings["auth_certificate"]>, given: Partial<Credentials>) =>
  Effect.map(
    authenticatorsOf(change),
    ([authenticator]) => authenticator?.check(credentials(undefined, { address: "203.0.113.9", ...given }))
  )

const named = { certificateName: "plc-7", certificateSubject: "O=x, CN=plc-7" }
const allowed = (userName: string): AuthResult => ({ _tag: "Allow", superuser: false, userName })
const ignored: AuthResult = { _tag: "Ignore" }

describe("the authenticator certificate", () => {
  it.effect("the name in the certificate, whatever the client says of itself", () =>
    Effect.gen(function* () {
      assert.deepStrictEqual(yield* ask({}, { ...named, userName: undefined }), allowed("plc-7"))
      assert.deepStrictEqual(yield* ask({}, { ...named, userName: "root" }), allowed("plc-7"))
      assert.deepStrictEqual(
        yield* ask({}, { ...named, userName: named.certificateSubject }),
        allowed("plc-7")
      )
      for (const userName of [undefined, "plc-7", named.certificateSubject]) {
        assert.deepStrictEqual(
          yield* ask({}, { ...named, listener: "by_subject", userName }),
          allowed(named.certificateSubject)
        )
      }
      assert.deepStrictEqual(
        yield* ask({}, { ...named, listener: "by_subject", certificateSubject: "" }),
        ignored
      )
      assert.deepStrictEqual(yield* ask({}, {}), ignored)
      assert.deepStrictEqual(yield* ask({}, { certificateName: "", certificateSubject: "", userName: "" }), ignored)
    }))

  it.effect("only of some listeners, and only some names", () =>
    Effect.gen(function* () {
      assert.deepStrictEqual(yield* ask({ listeners: ["tls"] }, { ...named, listener: "tls" }), allowed("plc-7"))
      assert.deepStrictEqual(yield* ask({ listeners: ["tls"] }, { ...named, listener: "wss" }), ignored)
      for (
        const [commonNameRegex, expected] of [["plc-[0-9]+", allowed("plc-7")], ["plc", ignored], [
          "lc-7",
          ignored
        ]] as const
      ) {
        assert.deepStrictEqual(yield* ask({ commonNameRegex }, named), expected, commonNameRegex)
      }
      const error = yield* Effect.flip(authenticatorsOf({ commonNameRegex: "(" }))
      assert.match(error.message, /^auth_certificate\.common_name_regex: .+$/)
    }))

  it.effect("who is in may stay as long as its certificate would let it in", () =>
    Effect.gen(function* () {
      const who = {
        clientId: "c",
        userName: "plc-7",
        address: "203.0.113.9",
        certificateName: "plc-7",
        superuser: false
      }
      const stays = (change: Partial<Settings["auth_certificate"]>, listener: string) =>
        Effect.map(authenticatorsOf(change), ([authenticator]) => authenticator?.stillAllows?.({ ...who, listener }))
      assert.isTrue(yield* stays({}, "tls"))
      assert.isFalse(yield* stays({ listeners: ["wss"] }, "tls"))
      assert.isFalse(yield* stays({ commonNameRegex: "dev-.*" }, "tls"))
    }))
})
