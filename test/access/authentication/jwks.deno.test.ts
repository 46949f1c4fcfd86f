// The keys of an identity provider over time. The provider is a real server, and the clock is the test's.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Clock, Effect, Exit, Scope } from "effect"
import { TestClock } from "effect/testing"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, describe, it, onTestFinished } from "vitest"
import { makeAuthenticator } from "../../../src/access/authenticators/jwt/authenticator.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { AuthJwtSettings } from "../../../src/config/sections/authenticators/jwt.ts"
import { KeptKeys } from "../../../src/access/tokens/KeptKeys.ts"
import { markManagementPort } from "../../../src/base/platform/outbound/addressGuard.ts"
import { authenticatorParts } from "../../support/authenticatorParts.ts"
import { eventually } from "../../support/eventually.ts"
import { type Provider, startProvider } from "./provider.ts"
import { askAuthenticator, keyPair, told } from "./tokens.ts"

const [minute, hour] = [60_000, 3_600_000]
const away = { status: 503 }

const newFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-keys-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

interface Start {
  readonly settings?: Partial<AuthJwtSettings>
  readonly outbound?: Partial<typeof defaultSettings.outbound>
  readonly dataDir?: string
  /** The system clock at the start. */
  readonly at?: number
}

/** The authenticator of a node that has just started. Nothing runs in the background until `keepFresh`. */
const start = async ({ issuer }: Provider, { at = 0, dataDir, outbound, settings }: Start = {}) => {
  const scope = Scope.makeUnsafe()
  onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  const clock = await Effect.runPromise(Scope.provide(TestClock.make(), scope))
  const run = <A, E>(effect: Effect.Effect<A, E, Scope.Scope>) =>
    Effect.runPromise(Effect.provideService(Scope.provide(effect, scope), Clock.Clock, clock))
  await run(clock.setTime(at))
  const { counters, log } = authenticatorParts()
  const tokenKeys = new KeptKeys(dataDir, log, {
    system: () => clock.currentTimeMillisUnsafe(),
    monotonic: () => Number(clock.monotonicTimeNanosUnsafe() / 1_000_000n)
  })
  const all = {
    ...defaultSettings,
    outbound: { ...defaultSettings.outbound, ...outbound },
    auth_jwt: { ...defaultSettings.auth_jwt, issuer: [issuer], audience: ["mqtt"], ...settings }
  }
  const authenticator = await run(
    Effect.provide(makeAuthenticator(all, { counters, log, tokenKeys }), NodeFileSystem.layer)
  )
  const { keys } = authenticator.issuerOf(all.auth_jwt.issuer[0])?.verifier.options ?? {}
  const downloadEnds = () => eventually("the download ends", () => Reflect.get(keys ?? {}, "fetching") === undefined)
  return {
    counters,
    tokenKeys,
    alerts: () => log.alerts.active.map(({ detail }) => detail),
    setTime: (millis: number) => run(clock.setTime(millis)),
    pass: (millis: number) => run(clock.adjust(millis)),
    ask: async (token: string | Promise<string>) =>
      run(Effect.match(askAuthenticator(authenticator, await token), {
        onFailure: ({ message }) => message,
        onSuccess: told
      })),
    /** Returns a function that lets time pass, up to the next download. */
    keepFresh: async () => {
      await run(Effect.forkScoped(authenticator.background))
      await eventually("the first download", () => counters.http_backend_requests_total > 0)
      await downloadEnds()
      return async (millis: number) => {
        const before = counters.http_backend_requests_total
        await run(clock.adjust(millis))
        await eventually("a download", () => counters.http_backend_requests_total > before)
        await downloadEnds()
      }
    }
  }
}

describe("discovery", () => {
  it("finds the keys once for many clients", async () => {
    const provider = await startProvider()
    const { ask } = await start(provider)
    const token = await provider.token()
    const results = await Promise.all(Array.from({ length: 50 }, () => ask(token)))
    assert.deepStrictEqual([...new Set(results)], ["Allow ann"])
    assert.strictEqual(provider.server.asked.length, 2)
  })

  it("takes an issuer with a slash at its end, and names one that differs by it", async () => {
    const provider = await startProvider()
    const issuer = `${provider.issuer}/`
    const { ask, pass } = await start(provider, { settings: { issuer: [issuer] } })
    const token = await provider.token({ iss: issuer })
    assert.include(await ask(token), `the provider calls itself "${provider.issuer}", not "${issuer}"`)
    provider.discovery.issuer = issuer
    await pass(1_000)
    assert.strictEqual(await ask(token), "Allow ann")
  })

  it("has the limits of [outbound], also for the address that the provider names", async () => {
    const provider = await startProvider()
    const denied = await start(provider, { outbound: { deny: ["127.0.0.1"] } })
    assert.include(await denied.ask(provider.token()), "is in outbound.deny")
    assert.strictEqual(provider.server.asked.length, 0)
    const other = await startProvider()
    provider.discovery.jwks_uri = other.discovery.jwks_uri
    const ownPort = Number(new URL(other.issuer).port)
    const node = await start(provider)
    await Effect.runPromise(Effect.scoped(Effect.andThen(
      markManagementPort(ownPort),
      Effect.promise(async () => assert.match(await node.ask(provider.token()), /management port.*jwks_uri/))
    )))
    assert.strictEqual(other.server.asked.length, 0)
  })

  it("explains responses that are no use", async () => {
    const [provider, elsewhere] = [await startProvider(), await startProvider()]
    const { ask, pass } = await start(provider)
    for (
      const [outage, reason] of [
        [{ body: "" }, "no discovery document"],
        [{ body: "\u0000\u00ff<html>" }, "no discovery document"],
        [{ body: JSON.stringify({ ...provider.discovery, jwks_uri: 1 }) }, "its jwks_uri 1 is no https:// URL"],
        [{ body: JSON.stringify(provider.discovery) }, "the response is not a JWKS"],
        [{ body: " ".repeat(300_000) }, "a response of more than 262144 bytes"],
        [{ status: 302, headers: { location: elsewhere.issuer } }, "status 302"]
      ] as const
    ) {
      provider.outage = outage
      await pass(1_000)
      assert.include(await ask(provider.token()), reason)
    }
    assert.strictEqual(elsewhere.server.asked.length, 0)
    provider.outage = undefined
    const jwksUrl = `${provider.issuer}/.well-known/openid-configuration`
    assert.include(await (await start(provider, { settings: { jwksUrl } })).ask(provider.token()), "set issuer instead")
  })
})

describe("a token with an unknown key", () => {
  it("causes a download at once, and then only after the cooldown, whatever the system clock does", async () => {
    const provider = await startProvider()
    const { ask, keepFresh, pass, setTime } = await start(provider, { at: hour })
    await keepFresh()
    const [second, third] = [await keyPair("ES256", "second"), await keyPair("ES256", "third")]
    provider.published.push(second)
    assert.strictEqual(await ask(provider.token({}, second)), "Allow ann")
    provider.published.push(third)
    for (let i = 0; i < 50; i++) assert.match(await ask(provider.token({}, third, { kid: `k${i}` })), /no key for kid/)
    assert.strictEqual(provider.downloads(), 2)
    await setTime(0)
    await pass(30_000)
    assert.strictEqual(await ask(provider.token({}, third)), "Allow ann")
  })

  it("is also one that has replaced a key of the same kid", async () => {
    const provider = await startProvider()
    const { ask, keepFresh } = await start(provider)
    await keepFresh()
    const second = await keyPair("ES256", "first")
    provider.published = [second]
    assert.strictEqual(await ask(provider.token({}, second)), "Allow ann")
    for (let i = 0; i < 5; i++) assert.match(await ask(provider.token()), /signature is not by a configured key/)
    assert.strictEqual(provider.downloads(), 2)
  })

  it("waits for a slow provider until the time limit, and delays no other token", async () => {
    const provider = await startProvider()
    const { ask, keepFresh, pass } = await start(provider)
    await keepFresh()
    provider.outage = { after: new Promise(() => {}) }
    const waiting = ask(provider.token({}, await keyPair("ES256", "second")))
    await eventually("the request", () => provider.server.open > 0)
    assert.strictEqual(await ask(provider.token()), "Allow ann")
    await pass(5_000)
    assert.match(await waiting, /no key for kid "second"/)
  })
})

describe("in the background", () => {
  it("a withdrawn key stops admitting, also if it was the last one", async () => {
    const provider = await startProvider()
    const { alerts, ask, keepFresh, tokenKeys } = await start(provider)
    const untilDownload = await keepFresh()
    let withdrawals = 0
    tokenKeys.onWithdrawn.listen(() => withdrawals++)
    provider.published.push(await keyPair("ES256", "second"))
    await untilDownload(10 * minute)
    assert.strictEqual(withdrawals, 0)
    provider.published = []
    await untilDownload(10 * minute)
    assert.strictEqual(withdrawals, 1)
    assert.match(await ask(provider.token()), /no key for kid "first"/)
    assert.match(alerts().join(), /no key for signatures/)
  })

  it("a short outage raises no alert. A long one does, long before the keys are too old", async () => {
    const provider = await startProvider()
    const { alerts, ask, keepFresh } = await start(provider)
    const untilDownload = await keepFresh()
    provider.outage = away
    await untilDownload(10 * minute)
    assert.deepStrictEqual(alerts(), [])
    // The time limit of each attempt passes too.
    for (let tries = 0; alerts().length === 0 && tries < 45; tries++) await untilDownload(minute)
    assert.match(
      alerts().join(),
      /^auth_jwt.issuer: .* The keys are 4\dm old, and all its tokens will be refused in 23h/
    )
    assert.strictEqual(await ask(provider.token()), "Allow ann")
    await untilDownload(24 * hour)
    assert.match(await ask(provider.token()), /^no keys from auth_jwt.issuer: /)
    provider.outage = undefined
    await untilDownload(minute)
    await eventually("the alert ends", async () => alerts().length === 0 || (await untilDownload(minute), false))
    assert.strictEqual(await ask(provider.token()), "Allow ann")
  })
})

describe("the file of the keys", () => {
  const fileIn = (dataDir: string) => join(dataDir, "token-keys.json")

  it("is written for new keys and every six hours, not at each download", async () => {
    const [provider, dataDir] = [await startProvider(), newFolder()]
    const { tokenKeys, pass } = await start(provider, { dataDir })
    const versions = new Set<string>()
    for (let minutes = 0; minutes < 24 * 60; minutes += 10) {
      tokenKeys.keep("source", "keys", 6 * hour)
      versions.add(readFileSync(fileIn(dataDir), "utf8"))
      await pass(10 * minute)
    }
    assert.strictEqual(versions.size, 4)
    tokenKeys.keep("source", "new keys", 6 * hour)
    assert.include(readFileSync(fileIn(dataDir), "utf8"), "new keys")
  })

  it("serves after a crash while the keys are young enough, also with a clock in the past", async () => {
    const [provider, dataDir, at] = [await startProvider(), newFolder(), 100 * hour]
    const untilDownload = await (await start(provider, { dataDir, at })).keepFresh()
    const written = readFileSync(fileIn(dataDir), "utf8")
    await untilDownload(10 * minute)
    assert.strictEqual(readFileSync(fileIn(dataDir), "utf8"), written)
    provider.outage = away
    const after = async (options: Start) => (await start(provider, { dataDir, ...options })).ask(provider.token())
    assert.strictEqual(await after({ at: at + 23 * hour }), "Allow ann")
    assert.strictEqual(await after({ at: 0 }), "Allow ann")
    assert.match(await after({ at: at + 25 * hour }), /^no keys from/)
    assert.match(await after({ at, settings: { jwksUrl: `${provider.issuer}/other` } }), /^no keys from/)
  })

  it("may be damaged or unwritable, and logins go on", async () => {
    const [provider, dataDir] = [await startProvider(), newFolder()]
    writeFileSync(fileIn(dataDir), Buffer.from([0xff, 0, 0x5b]))
    mkdirSync(`${fileIn(dataDir)}.new`)
    const { alerts, ask, keepFresh } = await start(provider, { dataDir })
    const untilDownload = await keepFresh()
    assert.strictEqual(await ask(provider.token()), "Allow ann")
    assert.match(alerts().join(), /^keys for JWT not saved/)
    rmSync(`${fileIn(dataDir)}.new`, { recursive: true })
    await untilDownload(10 * minute)
    assert.include(readFileSync(fileIn(dataDir), "utf8"), "first")
  })
})
