// Renewal without pebble: the broker's own CA, the choice among certificates, and ACME servers that misbehave.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { X509Certificate } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import type { RequestListener } from "node:http"
import { createServer } from "node:https"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect } from "node:tls"
import type { TestContext } from "vitest"
import { readUpload } from "../../../../src/access/uploads/Upload.ts"
import { maxUploads } from "../../../../src/access/uploads/Uploads.ts"
import { defaultSettings } from "../../../../src/app/settings/catalog.ts"
import {
  begun,
  expectsChallenge,
  hastened,
  nextAttemptAt,
  noAttempts,
  validating
} from "../../../../src/features/certificates/renewal/Attempts.ts"
import { filesFolder } from "../../../../src/config/guard/filesFolder.ts"
import type { AcmeSettings } from "../../../../src/config/sections/acme.ts"
import { defaultListener } from "../../../../src/config/Settings.ts"
import { issueCertificate } from "../../../../src/broker/listener/certificates/issueCertificate.ts"
import { makeCa, makeCertificate } from "../../../../src/broker/listener/certificates/makeCertificate.ts"
import {
  acmeCertificate,
  acmeStem,
  inServiceFile,
  renewedCertificate,
  renewedStem,
  servedCertificate
} from "../../../../src/broker/listener/renewedCertificates.ts"
import { buildDate } from "../../../../src/base/otp/SteadyClock.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { RenewalStatus } from "../../../../src/features/certificates/renewal/RenewalStatus.ts"

const [hour, day] = [3_600_000, 86_400_000]
const ca = makeCa(Date.now())
const uploadAs = (stem: string, text: string) => Result.getOrThrow(readUpload(stem, Buffer.from(text)))

/** Gives the broker a listener with a certificate that was issued at this time. */
const listenWith = async ({ broker }: InnerBroker, issuedAt: number) => {
  const issued = issueCertificate([], ["localhost", "127.0.0.1"], issuedAt)
  for (const upload of issued.uploads) broker.builtIn.uploads.put(upload)
  const inFolder = (name: string) => join(filesFolder(broker.currentSettings.node.dataDir), name)
  const files = { certificate: inFolder(issued.files.certificate), key: inFolder(issued.files.key) }
  const tls = { ...defaultListener, name: "tls", type: "tls", address: "127.0.0.1", port: 0, ...files } as const
  const settings = { ...broker.currentSettings, listeners: [...broker.currentSettings.listeners, tls] }
  await Effect.runPromise(broker.reload(settings))
  return { issued, settings }
}

describe("a certificate of the own CA", () => {
  // A negative age is the work of a clock that was ahead.
  it.for([[600, true], [900, true], [500, false], [-3_000, true]] as const)(
    "at the age of %s days is renewed: %s",
    async ([days, isDue], test) => {
      const inner = await startInnerBroker()
      test.onTestFinished(inner.stop)
      const { broker } = inner
      const { issued, settings } = await listenWith(inner, Date.now() - days * day)
      if (isDue) {
        await eventually("it is in force", () => inner.lines.some((line) => line.startsWith("certificate changed")))
      }
      await Effect.runPromise(broker.reload(settings))
      const port = broker.addresses.find(({ name }) => name === "tls")?.port ?? 0
      const shown = await new Promise<X509Certificate>((resolve, reject) => {
        const socket = connect({ host: "127.0.0.1", port, servername: "localhost", ca: issued.ca }, () => {
          resolve(new X509Certificate(socket.getPeerCertificate().raw))
          socket.end()
        }).on("error", reject)
      })
      const first = new X509Certificate(broker.builtIn.uploads.find(issued.files.certificate)?.text ?? "")
      assert.strictEqual(shown.serialNumber !== first.serialNumber, isDue)
      assert.isTrue(shown.publicKey.equals(first.publicKey))
      assert.strictEqual(shown.subjectAltName, first.subjectAltName)
      const { body } = await adminCall(inner, "GET", "/api/v1/files")
      const renewed = body.files.filter(({ name }: { name: string }) => name.startsWith("emqttd-renewed-"))
      assert.deepStrictEqual(
        renewed.map(({ used_by }: { used_by: unknown }) => used_by),
        isDue ? [["listeners.tls.certificate"]] : []
      )
    }
  )

  it("needs attention while its successor cannot be stored", async (test) => {
    const inner = await startInnerBroker()
    test.onTestFinished(inner.stop)
    const { uploads } = inner.broker.builtIn
    for (let index = 3; index < maxUploads; index++) uploads.put(uploadAs(`file${index}`, ca.certificate))
    const { settings } = await listenWith(inner, Date.now() - 600 * day)
    const isShown = async () =>
      /The renewal has failed: there are 500 uploads/.test(
        JSON.stringify((await adminCall(inner, "GET", "/api/v1/attention")).body)
      )
    await eventually("it needs attention", isShown)
    uploads.remove(uploadAs("file3", ca.certificate).name)
    await Effect.runPromise(inner.broker.reload(settings))
    await eventually("it is renewed", async () => !await isShown())
  })

  it("gets the date of the build while the clock is not set, and so does its CA", () => {
    for (const { text } of issueCertificate([], ["a"], 0).uploads.slice(0, 2)) {
      assert.strictEqual(Date.parse(new X509Certificate(text).validFrom), buildDate - day)
    }
  })

  it("is not issued to a client while the clock is not set", async (test) => {
    const inner = await startInnerBroker()
    test.onTestFinished(inner.stop)
    Object.defineProperty(inner.broker.services.scheduler.clock, "isSystemSet", { value: false })
    const { body } = await adminCall(inner, "POST", "/api/v1/certificates/clients", { name: "a" })
    assert.include(body.message, "the system clock is not set")
  })

  it("is not replaced by one that a wrong clock has dated ahead", () => {
    const now = Date.now()
    const made = (at: number) => makeCertificate(ca, ["a"], at).certificate
    const configured = made(now - 700 * day)
    const [good, ahead] = [now, now + 3_000 * day].map((at) => uploadAs(renewedStem(configured), made(at)))
    assert.strictEqual(renewedCertificate([ahead!, good!], configured, now)?.name, good?.name)
    assert.isUndefined(renewedCertificate([good!], made(now), now))
    assert.strictEqual(renewedCertificate([good!], configured, 0)?.name, good?.name, "the clock is not set")
  })
})

describe("a certificate from ACME", () => {
  const acme = { ...defaultSettings.acme, domains: ["a.test", "B.test"] }
  const made = (stem: string, hosts: ReadonlyArray<string>, age: number) =>
    uploadAs(stem, makeCertificate(ca, hosts, Date.now() - age * day).certificate)

  it("is the latest of this directory that has all domains, or else some of them", () => {
    const both = ["a.test", "b.test"]
    const [old, latest, partial] = [
      made(acmeStem(acme), both, 9),
      made(acmeStem(acme), both, 5),
      made(acmeStem(acme), ["a.test"], 1)
    ]
    const others = [
      made(acmeStem({ ...acme, directory: "staging" }), both, 0),
      made("acme", both, 0),
      made(acmeStem(acme), ["c.test"], 0)
    ]
    assert.strictEqual(acmeCertificate([old, partial, latest, ...others], acme)?.name, latest.name)
    assert.strictEqual(acmeCertificate([partial, ...others], acme)?.name, partial.name)
    assert.isUndefined(acmeCertificate(others, acme))
  })

  it("stays in service after a change of the settings, until a valid one fits them", (test) => {
    const node = { ...defaultSettings.node, dataDir: mkdtempSync(join(tmpdir(), "emqttd-acme-")) }
    test.onTestFinished(() => rmSync(node.dataDir, { recursive: true }))
    const both = ["a.test", "b.test"]
    const [former, staging, expired, fitting] = [
      made(acmeStem({ ...acme, directory: "https://ca.test" }), both, 9),
      made(acmeStem({ ...acme, directory: "staging" }), both, 1),
      made(acmeStem(acme), both, 900),
      made(acmeStem(acme), both, 20)
    ]
    const among = (uploads, domains = both) =>
      servedCertificate(uploads, { acme: { ...acme, domains }, node }, Date.now())
    assert.strictEqual(among([former, staging])?.name, staging.name)
    writeFileSync(inServiceFile(node), former.name)
    assert.strictEqual(among([former, staging, expired])?.name, former.name)
    assert.strictEqual(among([former, staging], ["c.test"])?.name, former.name)
    assert.strictEqual(among([former, staging, fitting])?.name, fitting.name)
  })

  it.for([false, true])("fails at most five validations in any hour, with reloads: %s", (reloads) => {
    const times: Array<number> = []
    for (let attempts = noAttempts(""), now = day; times.length < 30; now = nextAttemptAt(attempts, now)) {
      times.push(now)
      attempts = validating(begun(attempts, now))
      if (reloads) attempts = hastened(attempts)
    }
    assert.deepStrictEqual(times.filter((at, index) => (times[index + 5] ?? Infinity) - at <= hour), [])
  })

  it("expects a challenge in the first attempt, and shortly before a later validation", () => {
    const first = begun(noAttempts(""), day)
    const failed = { ...first, failure: { code: "connection", reason: "" }, waitMillis: hour }
    const cases = [[first, 0], [failed, 59], [validating(failed), 1], [validating(failed), 59]] as const
    const expected = cases.map(([attempts, minutes]) => expectsChallenge(attempts, day + minutes * 60_000, false))
    assert.deepStrictEqual(expected, [true, false, false, true])
  })

  it("does not wait for an attempt that a wrong clock has dated ahead", () => {
    assert.strictEqual(nextAttemptAt(begun(noAttempts(""), 900 * day), day), day)
  })
})

describe("the broker reports", () => {
  /** Returns the failure of the first order at a server of this test. */
  const failureWith = async (
    test: TestContext,
    respond: RequestListener,
    more: Partial<AcmeSettings> = {},
    prepare?: (inner: InnerBroker) => void
  ) => {
    const { certificate: cert, key } = makeCertificate(ca, ["127.0.0.1"], Date.now())
    const [folder, port] = [mkdtempSync(join(tmpdir(), "emqttd-acme-")), await freePort(2)]
    const server = createServer({ cert, key }, respond)
    await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve))
    writeFileSync(join(folder, "ca.pem"), ca.certificate)
    const inner = await startInnerBroker()
    const settings = inner.broker.currentSettings
    prepare?.(inner)
    await Effect.runPromise(inner.broker.reload({
      ...settings,
      outbound: { ...settings.outbound, allow: ["127.0.0.1"] },
      acme: {
        ...settings.acme,
        domains: ["a.test"],
        acceptTerms: true,
        directory: `https://127.0.0.1:${port}/dir`,
        ca: join(folder, "ca.pem"),
        httpAddress: "127.0.0.1",
        httpPort: port + 1,
        ...more
      }
    }))
    test.onTestFinished(async () => {
      await inner.stop()
      server.closeAllConnections()
      server.close()
      rmSync(folder, { recursive: true })
    })
    await eventually(
      "the order fails",
      () => inner.broker.extensions.get(RenewalStatus)?.acmeStatus()?.failure !== undefined
    )
    return inner.broker.extensions.get(RenewalStatus)!.acmeStatus()!.failure!
  }
  const naming = (urlOf: (host: string) => string): RequestListener => ({ headers: { host = "" } }, response) =>
    response.end(JSON.stringify({ newNonce: urlOf(host), newAccount: urlOf(host), newOrder: urlOf(host) }))

  it("a rate limit, and waits for Retry-After", async (test) => {
    const { code, reason, retryAt = 0 } = await failureWith(
      test,
      (_, response) =>
        response.writeHead(429, { "retry-after": "7200" })
          .end(JSON.stringify({ type: "urn:ietf:params:acme:error:rateLimited", detail: "too\n\u001bmany" }))
    )
    assert.deepStrictEqual([code, reason], ["rateLimited", "the CA reports rateLimited: too many"])
    assert.isAbove(retryAt, Date.now() + 1.9 * hour)
  })

  it("a URL of the CA that [outbound] does not allow", async (test) => {
    const { reason } = await failureWith(test, naming((host) => `https://${host.replace("127.0.0.1", "127.0.0.2")}/`))
    assert.include(reason, "is not in outbound.allow")
  })

  it("a URL of the CA without TLS", async (test) => {
    assert.include((await failureWith(test, naming((host) => `http://${host}/`))).reason, "no https:// URL")
  })

  it("a response that is too large", async (test) => {
    assert.include((await failureWith(test, (_, response) => response.end(Buffer.alloc(200_000)))).reason, "too large")
  })

  it("a response that is not ACME", async (test) => {
    assert.include((await failureWith(test, (_, response) => response.end("<html>"))).reason, "is not ACME")
  })

  it("a server whose CA it does not know", async (test) => {
    assert.strictEqual((await failureWith(test, naming(String), { ca: "" })).code, "unreachable")
  })

  it("that there is no room for the certificate, and orders none", async (test) => {
    let requests = 0
    const fill = ({ broker }: InnerBroker) => {
      for (let index = 0; index < maxUploads; index++) {
        broker.builtIn.uploads.put(uploadAs(`file${index}`, ca.certificate))
      }
    }
    const { code } = await failureWith(test, (_, response) => response.end(String(requests++)), {}, fill)
    assert.deepStrictEqual([code, requests], ["store", 0])
  })

  it("a port that is in use", async (test) => {
    const [httpPort, other] = [await freePort(), createServer()]
    await new Promise<void>((resolve) => other.listen(httpPort, "127.0.0.1", resolve))
    test.onTestFinished(() => void other.close())
    assert.strictEqual((await failureWith(test, naming(String), { httpPort })).code, "http_port")
  })
})
