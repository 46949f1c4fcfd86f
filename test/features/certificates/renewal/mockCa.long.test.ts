// ACME against a CA of this test, for what pebble cannot do: failing requests, and other responses of ARI.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:https"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { TestContext } from "vitest"
import { defaultSettings } from "../../../../src/app/settings/catalog.ts"
import { RenewalSchedule } from "../../../../src/features/certificates/renewal/RenewalSchedule.ts"
import type { AcmeSettings } from "../../../../src/config/sections/acme.ts"
import { defaultListener, type Settings } from "../../../../src/config/Settings.ts"
import { makeCa, makeCertificate } from "../../../../src/broker/listener/certificates/makeCertificate.ts"
import { issuedOf, renewalTime } from "../../../../src/broker/listener/renewedCertificates.ts"
import { acmeOrderKind } from "../../../../src/features/certificates/AcmeOrder.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { startHttpBroker } from "../../../support/httpBroker.ts"
import { RenewalStatus } from "../../../../src/features/certificates/renewal/RenewalStatus.ts"

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]
const ca = makeCa(Date.now())

interface Reply {
  readonly status?: number
  readonly retryAfter?: number
  readonly body?: unknown
}

/** `faults` has the next responses for a path. An order needs no validation. */
const startCa = async ({ onTestFinished }: TestContext) => {
  const [folder, port] = [mkdtempSync(join(tmpdir(), "emqttd-mock-ca-")), await freePort(2)]
  const url = `https://127.0.0.1:${port}`
  const mock = {
    faults: {} as Record<string, Array<Reply>>,
    paths: [] as Array<string>,
    count: (path: string) => mock.paths.filter((one) => one === path).length,
    keyOfOrder: () => "",
    renewalInfo: undefined as Reply | undefined,
    settings: (base: Settings, more: Partial<AcmeSettings> = {}): Settings => ({
      ...base,
      outbound: { ...base.outbound, allow: ["127.0.0.1"] },
      acme: {
        ...base.acme,
        domains: ["a.test"],
        acceptTerms: true,
        directory: `${url}/dir`,
        ca: join(folder, "ca.pem"),
        httpAddress: "127.0.0.1",
        httpPort: port + 1,
        ...more
      }
    })
  }
  let status = ""
  const respond = (path: string): Reply => {
    if (path === "new") status = "ready"
    if (path === "finalize") status = "valid"
    if (path === "ari") return mock.renewalInfo ?? {}
    if (path === "chain") return { body: makeCertificate(ca, ["a.test"], Date.now(), mock.keyOfOrder()).certificate }
    const renewalInfo = mock.renewalInfo && `${url}/ari`
    return path === "dir"
      ? { body: { newNonce: `${url}/nonce`, newAccount: `${url}/account`, newOrder: `${url}/new`, renewalInfo } }
      : { body: { status, authorizations: [], finalize: `${url}/finalize`, certificate: `${url}/chain` } }
  }
  const { certificate: cert, key } = makeCertificate(ca, ["127.0.0.1"], Date.now())
  const server = createServer({ cert, key }, (request, response) => {
    const path = request.url?.split("/")[1] ?? ""
    mock.paths.push(path)
    const { body = {}, retryAfter = "", status = 200 } = mock.faults[path]?.shift() ?? respond(path)
    request.resume().on(
      "end",
      () =>
        response.writeHead(status, { "replay-nonce": "n", location: `${url}/order`, "retry-after": retryAfter })
          .end(typeof body === "string" ? body : JSON.stringify(body))
    )
  })
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve))
  writeFileSync(join(folder, "ca.pem"), ca.certificate)
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
    rmSync(folder, { recursive: true })
  })
  return mock
}

const startOrder = async (test: TestContext, faults: Record<string, Array<Reply>>, more?: Partial<AcmeSettings>) => {
  const [mock, inner] = [await startCa(test), await startHttpBroker()]
  test.onTestFinished(() => inner.stop())
  const { broker } = inner
  const orders = () => [...broker.builtIn.records.of(acmeOrderKind).all()]
  Object.assign(mock, { faults, keyOfOrder: () => orders()[0]?.key })
  const tls = { ...defaultListener, name: "tls", type: "tls", address: "127.0.0.1", port: 0 } as const
  const base = { ...broker.currentSettings, listeners: [...broker.currentSettings.listeners, tls] }
  /** A change of the settings ends the back-off. */
  const change = (next?: Partial<AcmeSettings>) => Effect.runPromise(broker.reload(mock.settings(base, next)))
  await change(more)
  return {
    mock,
    orders,
    change,
    ready: async () => (await fetch(`${inner.url}/readyz`)).text(),
    failure: async () => {
      await eventually(
        "the order fails",
        () => broker.extensions.get(RenewalStatus)?.acmeStatus()?.failure !== undefined
      )
      return broker.extensions.get(RenewalStatus)?.acmeStatus()?.failure
    },
    served: () =>
      eventually(
        "the broker has the certificate",
        () => broker.extensions.get(RenewalStatus)?.acmeStatus()?.renewsAt !== undefined
      )
  }
}

const busy = { status: 503, retryAfter: 1 }
const down = { status: 503, retryAfter: 7_200 }

describe("an order", { concurrent: true }, () => {
  it("repeats single requests", async (test) => {
    const { mock, orders, served } = await startOrder(test, { finalize: [{ status: 502 }], chain: [busy] })
    await served()
    assert.deepStrictEqual(["account", "new", "finalize", "chain"].map(mock.count), [1, 1, 2, 2])
    await eventually("the order is deleted", () => orders().length === 0)
  })

  it("repeats a request three times at most", async (test) => {
    const { mock, served } = await startOrder(test, { chain: [busy, busy, busy, busy] })
    await served()
    assert.deepStrictEqual(mock.paths.filter((path) => /account|chain/.test(path)).lastIndexOf("account"), 5)
    assert.strictEqual(mock.count("new"), 1)
  })

  it.for(
    [
      ["is continued after a long Retry-After", [], 1],
      ["is replaced if the CA has forgotten it", [{ status: 404 }], 2]
    ] as const
  )("%s", async ([, faults, ordered], test) => {
    const { change, failure, mock, served } = await startOrder(test, { chain: [down] })
    assert.isAbove((await failure())?.retryAt ?? 0, Date.now() + hour)
    mock.faults["order"] = [...faults]
    await change({ email: "ann@a.test" })
    await served()
    assert.deepStrictEqual(["new", "finalize"].map(mock.count), [ordered, ordered])
  })

  it("fails if the CA has no profiles", async (test) => {
    const { failure, mock } = await startOrder(test, {}, { profile: "shortlived" })
    assert.include((await failure())?.reason, "It has no profiles")
    assert.strictEqual(mock.count("new"), 0)
  })
})

describe("the time of the renewal", () => {
  const certificate = issuedOf({ name: "a", text: makeCertificate(ca, ["a.test"], Date.now()).certificate })!
  const window = (start: number, end: number) => ({
    suggestedWindow: { start: new Date(start).toISOString(), end: new Date(end).toISOString() }
  })
  const soon = certificate.from + 10 * day

  const setUp = async (test: TestContext, renewalInfo: Reply | undefined) => {
    const mock = Object.assign(await startCa(test), { renewalInfo })
    const warnings: Array<unknown> = []
    let now = 0
    const schedule = new RenewalSchedule({ info: () => {}, warning: (line) => warnings.push(line) }, () => now)
    const updateAt = async (time: number, one = certificate) => {
      now = time
      await Effect.runPromise(schedule.update(mock.settings(defaultSettings), one))
      return schedule.renewsAt(one)
    }
    return { mock, updateAt, warnings }
  }

  it.for([[undefined, 6 * hour], [1, minute], [7_200, 2 * hour], [900_000, day]] as const)(
    "is one point of the window, and Retry-After %s means %i ms",
    async ([retryAfter, millis], test) => {
      const { mock, updateAt } = await setUp(test, { body: window(soon, soon + day), retryAfter })
      const at = await updateAt(0)
      assert.isTrue(at >= soon && at < soon + day)
      await updateAt(millis - 1)
      assert.strictEqual(mock.count("ari"), 1)
      assert.deepStrictEqual([await updateAt(millis), mock.count("ari")], [at, 2])
    }
  )

  it.for(
    [
      ["has no ARI", undefined, 0],
      ["refuses", { status: 404 }, 1],
      ["sends an empty window", { body: window(soon, soon) }, 1]
    ] as const
  )("is at two thirds if the CA %s", async ([, reply, count], test) => {
    const { updateAt, warnings } = await setUp(test, reply)
    assert.deepStrictEqual([await updateAt(0), warnings.length], [renewalTime(certificate), count])
  })

  it("is before the last quarter, whatever the CA suggests", async (test) => {
    const { at, from } = certificate
    const { updateAt } = await setUp(test, { body: window(at, at + day) })
    assert.isBelow(await updateAt(0), at - (at - from) / 4)
  })

  it("of a new certificate does not follow the CA for six hours", async (test) => {
    const { updateAt } = await setUp(test, { body: window(0, 1), retryAfter: 60 })
    const next = { ...certificate, name: "b" }
    const times = [await updateAt(0), await updateAt(hour, next), await updateAt(7 * hour, next)]
    assert.deepStrictEqual(times.map((at) => at < Date.now()), [true, false, true])
  })
})
