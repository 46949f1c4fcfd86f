import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { anonymousAuthenticator } from "../../../src/access/authenticators/anonymousAuthenticator.ts"
import {
  Authentication,
  type AuthenticationOptions,
  type Verdict
} from "../../../src/access/authentication/Authentication.ts"
import {
  allow,
  type Authenticator,
  authenticatorFailure,
  type AuthResult,
  type Credentials,
  ignore
} from "../../../src/access/authentication/Authenticator.ts"
import { FailureGuard } from "../../../src/access/authentication/FailureGuard.ts"
import { unknownClientReason } from "../../../src/access/authentication/makeAuthenticators.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { AuthenticatorType, Settings } from "../../../src/config/Settings.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { authenticatorParts, makeAuthenticators } from "../../support/authenticatorParts.ts"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"

export const credentials = (change: Partial<Credentials> = {}): Credentials => ({
  clientId: "c1",
  userName: undefined,
  password: undefined,
  address: "127.0.0.1",
  listener: "tcp",
  certificateName: undefined,
  certificateSubject: undefined,
  protocolVersion: 5,
  ...change
})

const authenticator = (name: string, check: Authenticator["check"]): Authenticator => ({
  name,
  cacheable: false,
  check
})
const deny = (reason: string): AuthResult => ({ _tag: "Deny", reasonCode: 0x86, reason })

const chainOf = (links: ReadonlyArray<Authenticator>, change: Partial<AuthenticationOptions> = {}) =>
  Effect.gen(function* () {
    const run = Effect.runForkWith(yield* Effect.context<never>())
    const lines: Array<string> = []
    const counters = new Counters()
    const log = new EventLog(
      (_, message, fields) => void lines.push(`${message} ${JSON.stringify(fields)}`),
      () => 0,
      1
    )
    const chain = new Authentication(links, {
      ...defaultSettings.authentication,
      maxWaiting: 10,
      guard: new FailureGuard(defaultSettings.authentication),
      now: () => 0,
      unknownClientReason: () => "unknown",
      counters,
      log,
      fork: (effect) => {
        const fiber = run(effect)
        return () => fiber.interruptUnsafe()
      },
      ...change
    })
    return { chain, counters, lines }
  })

const never = (): void => {
  throw new Error("returned at once, and then again")
}

/** The verdict, however long it takes. */
const verdict = (chain: Authentication, who: Credentials): Effect.Effect<Verdict> =>
  Effect.callback<Verdict>((resume) => {
    const result = chain.ask(who, (late) => resume(Effect.succeed(late)))
    if (result._tag !== "Awaited") resume(Effect.succeed(result))
  })

describe("the chain", () => {
  it.effect("asks in order, and the first that allows or denies decides, at once", () =>
    Effect.gen(function* () {
      const asked: Array<string> = []
      const one = (name: string, result: AuthResult) =>
        authenticator(name, () => {
          asked.push(name)
          return result
        })
      const { chain, counters } = yield* chainOf([
        one("a", ignore),
        one("b", { ...allow, superuser: true }),
        one("c", deny("c"))
      ])
      assert.deepStrictEqual(chain.ask(credentials(), never), { _tag: "Allow", superuser: true, by: "b" })
      const other = yield* chainOf([one("d", deny("wrong password")), one("e", allow)])
      assert.deepStrictEqual(other.chain.ask(credentials(), never), {
        _tag: "Deny",
        reasonCode: 0x86,
        reason: "wrong password",
        by: "d"
      })
      assert.deepStrictEqual(asked, ["a", "b", "d"])
      assert.strictEqual(counters.authentications_allowed_total, 1)
      assert.strictEqual(other.counters.authentications_denied_total, 1)
    }))

  it.effect("whom nobody knows stays out: 0x86 with a user name, else 0x87", () =>
    Effect.gen(function* () {
      const { chain } = yield* chainOf([
        authenticator("a", () => ignore),
        authenticator("b", () => Effect.succeed(ignore))
      ])
      assert.deepInclude(yield* verdict(chain, credentials()), { _tag: "Deny", reasonCode: 0x87, reason: "unknown" })
      assert.deepInclude(yield* verdict(chain, credentials({ userName: "u" })), { _tag: "Deny", reasonCode: 0x86 })
    }))

  it.effect("a result that takes time comes once, and the authenticators after it are asked then", () =>
    Effect.gen(function* () {
      const gate = yield* Deferred.make<AuthResult>()
      const { chain } = yield* chainOf([
        authenticator("slow", () => Deferred.await(gate)),
        authenticator("next", () => allow)
      ])
      const waiting = yield* Effect.forkChild(verdict(chain, credentials()))
      yield* Effect.yieldNow
      assert.strictEqual(chain["waiting"], 1)
      yield* Deferred.succeed(gate, ignore)
      assert.deepInclude(yield* Fiber.join(waiting), { _tag: "Allow", by: "next" })
      assert.strictEqual(chain["waiting"], 0)
    }))

  const failing: ReadonlyArray<readonly [what: string, check: Authenticator["check"]]> = [
    ["fails", () => Effect.fail(authenticatorFailure("no route to host"))],
    ["throws", () => {
      throw new Error("a bug")
    }],
    ["dies", () => Effect.die("a bug")],
    ["does not respond", () => Effect.never]
  ]
  for (const [what, check] of failing) {
    it.effect(`an authenticator that ${what}: nobody is let in, or the next authenticator is asked`, () =>
      Effect.gen(function* () {
        for (const onFailure of ["deny", "ignore"] as const) {
          const { chain, counters, lines } = yield* chainOf([
            authenticator("x", check),
            authenticator("y", () => allow)
          ], { onFailure })
          const waiting = yield* Effect.forkChild(verdict(chain, credentials()))
          yield* Effect.yieldNow
          yield* TestClock.adjust("5 seconds")
          const result = yield* Fiber.join(waiting)
          if (onFailure === "deny") assert.deepInclude(result, { _tag: "Deny", reasonCode: 0x88 })
          else assert.deepInclude(result, { _tag: "Allow", by: "y" })
          assert.strictEqual(counters.authentication_failures_total, 1)
          assert.strictEqual(lines.length, 1)
          assert.include(lines[0], `"link":"x"`)
        }
      }))
  }

  it.effect("above max_waiting: 0x89; who is cancelled makes room and gets no response", () =>
    Effect.gen(function* () {
      const gate = yield* Deferred.make<AuthResult>()
      const { chain, counters } = yield* chainOf([authenticator("slow", () => Deferred.await(gate))], { maxWaiting: 1 })
      const first = chain.ask(credentials(), never)
      if (first._tag !== "Awaited") throw new Error("returned")
      assert.deepInclude(chain.ask(credentials(), never), { _tag: "Deny", reasonCode: 0x89 })
      assert.strictEqual(counters.authentications_busy_total, 1)
      first.cancel()
      first.cancel()
      const second = yield* Effect.forkChild(verdict(chain, credentials()))
      yield* Effect.yieldNow
      assert.strictEqual(chain["waiting"], 1)
      yield* Deferred.succeed(gate, allow)
      assert.deepInclude(yield* Fiber.join(second), { _tag: "Allow" })
    }))

  it.effect("max_waiting holds for the chains of all listeners together", () =>
    Effect.gen(function* () {
      const slow = authenticator("slow", () => Effect.never)
      const shared = { maxWaiting: 1, load: { waiting: 0 } }
      const [inside, outside] = [yield* chainOf([slow], shared), yield* chainOf([slow], shared)]
      const first = inside.chain.ask(credentials(), never)
      assert.deepInclude(outside.chain.ask(credentials(), never), { _tag: "Deny", reasonCode: 0x89 })
      if (first._tag === "Awaited") first.cancel()
      assert.strictEqual(outside.chain.ask(credentials(), never)._tag, "Awaited")
    }))

  it.effect("two that wait with one client id: the third is told to come again, others are not", () =>
    Effect.gen(function* () {
      const gate = yield* Deferred.make<AuthResult>()
      const { chain, counters } = yield* chainOf([authenticator("slow", () => Deferred.await(gate))])
      const fibers = [
        yield* Effect.forkChild(verdict(chain, credentials())),
        yield* Effect.forkChild(verdict(chain, credentials()))
      ]
      yield* Effect.yieldNow
      assert.deepInclude(chain.ask(credentials(), never), { _tag: "Deny", reasonCode: 0x89 })
      assert.strictEqual(counters.authentications_busy_total, 1)
      fibers.push(yield* Effect.forkChild(verdict(chain, credentials({ clientId: "other" }))))
      yield* Deferred.succeed(gate, allow)
      for (const fiber of fibers) assert.deepInclude(yield* Fiber.join(fiber), { _tag: "Allow" })
      assert.deepInclude(yield* verdict(chain, credentials()), { _tag: "Allow" })
    }))

  it.effect("one that is retired is idle when its last client has its result", () =>
    Effect.gen(function* () {
      const gate = yield* Deferred.make<AuthResult>()
      const { chain } = yield* chainOf([authenticator("slow", () => Deferred.await(gate))])
      const waiting = yield* Effect.forkChild(verdict(chain, credentials()))
      yield* Effect.yieldNow
      let idle = false
      chain.retire(() => {
        idle = true
      })
      assert.isFalse(idle)
      yield* Deferred.succeed(gate, allow)
      yield* Fiber.join(waiting)
      assert.isTrue(idle)
    }))
})

describe("anonymous", () => {
  const away = "192.0.2.1"
  const rows: ReadonlyArray<
    readonly [
      access: "loopback" | "anywhere" | "nowhere",
      alone: boolean,
      address: string,
      userName: string | undefined,
      expected: AuthResult["_tag"]
    ]
  > = [
    ["loopback", true, "127.0.0.1", undefined, "Allow"],
    ["loopback", true, "::1", "u", "Allow"],
    ["loopback", true, away, undefined, "Deny"],
    ["loopback", true, away, "u", "Deny"],
    ["anywhere", true, away, "u", "Allow"],
    ["nowhere", true, "127.0.0.1", undefined, "Deny"],
    ["loopback", false, "127.0.0.1", undefined, "Allow"],
    ["loopback", false, "127.0.0.1", "u", "Ignore"],
    ["anywhere", false, away, "u", "Ignore"],
    ["anywhere", false, away, "", "Ignore"],
    ["nowhere", false, "127.0.0.1", undefined, "Ignore"]
  ]
  for (const [access, alone, address, userName, expected] of rows) {
    it(`${access}, ${alone ? "alone" : "beside others"}: ${address} as ${userName ?? "nobody"} → ${expected}`, () => {
      const result = anonymousAuthenticator(access, alone).check(credentials({ address, userName }))
      assert.strictEqual("_tag" in result ? result._tag : "", expected)
    })
  }
})

describe("makeAuthenticators", () => {
  const settings = (links: ReadonlyArray<AuthenticatorType>): Settings => ({
    ...defaultSettings,
    authentication: { ...defaultSettings.authentication, links }
  })

  it("says for the log which settings keep a client out", () => {
    assert.strictEqual(
      unknownClientReason(settings(["jwt", "anonymous"]))(credentials()),
      `no authenticator of authentication.links (jwt, anonymous) knows this client, and access.anonymous = "loopback" refuses this address`
    )
    assert.strictEqual(
      unknownClientReason(settings(["jwt", "anonymous"]))(credentials({ userName: "u" })),
      "no authenticator of authentication.links (jwt, anonymous) knows this client"
    )
  })

  it.effect("makes them in the order of the settings", () =>
    Effect.gen(function* () {
      const links = yield* makeAuthenticators(settings(["anonymous"]), authenticatorParts())
      assert.deepStrictEqual(links.map(({ name }) => name), ["anonymous"])
    }).pipe(Effect.scoped, Effect.provide(NodeFileSystem.layer)))
})
