// The chains and CRLs that a listener trusts, without sockets. test/access/trustTable.long.test.ts has real clients.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import { X509Certificate } from "node:crypto"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished, vi } from "vitest"
import { ClientTrust } from "../../../src/base/platform/ClientTrust.ts"
import { clientTrustOf } from "../../../src/base/platform/TlsContext.ts"
import { opensslMissing } from "../../support/certificates.ts"
import { certify, crlOf, day } from "../../support/TestPki.ts"

const root = certify("root")
const issuing = certify("issuing", { by: root, isCa: true })
const pump = certify("pump", { by: issuing })

const trusting = (ca: string, crl?: string) => Effect.runPromise(ClientTrust.make(ca, crl, true))

const identify = (trust: ClientTrust, client: { cert: string }, ...shown: ReadonlyArray<{ cert: string }>) =>
  trust.identify(new X509Certificate(client.cert), shown.map(({ cert }) => new X509Certificate(cert)), false)

const reasonOf = (trust: ClientTrust, ...chain: [{ cert: string }, ...Array<{ cert: string }>]) => {
  const peer = identify(trust, ...chain)
  return peer === undefined ? "no chain" : trust.distrustOf(peer)?.reason
}

afterEach(() => void vi.restoreAllMocks())

describe("the chain of a client", () => {
  it("is one object for all clients of a CA, in whatever order they send it", async () => {
    const trust = await trusting(root.cert)
    const [one, other] = [pump, certify("valve", { by: issuing })].map((client) => identify(trust, client, issuing))
    assert.strictEqual(one?.chain, other?.chain)
    assert.deepStrictEqual(one?.chain.cas.map(({ subject }) => subject), ["CN=issuing", "CN=root"])
    assert.isUndefined(reasonOf(trust, pump, certify("stranger"), root, issuing))
  })

  it("does not end in a root that only the client has", async () => {
    assert.strictEqual(reasonOf(await trusting(certify("root").cert), pump, issuing, root), "no chain")
  })

  it("cannot evade the revocation of its CA with further certificates", async () => {
    const trust = await trusting(root.cert, crlOf(issuing) + crlOf(root, [issuing]))
    const namesake = certify("issuing", { by: root, isCa: true })
    const device = certify("device", { by: root })
    const later = { keys: issuing.keys, isCa: true, until: Date.now() + 200 * day }
    const [byDevice, byNobody] = [device, certify("root")].map((by) => certify("issuing", { ...later, by }))
    const shown = [namesake, byDevice ?? root, device, byNobody ?? root, issuing]
    assert.strictEqual(reasonOf(trust, pump, ...shown), 'the CA "issuing" was revoked')
  })

  it("takes a cross-signed path if the shorter one has expired", async () => {
    const next = certify("next root")
    const old = certify("root", { keys: root.keys, until: Date.now() - 1_000 })
    const cross = certify("root", { keys: root.keys, by: next, isCa: true })
    const trust = await trusting(old.cert + next.cert)
    assert.strictEqual(reasonOf(trust, pump, issuing), 'the CA "root" has expired')
    assert.isUndefined(reasonOf(trust, pump, issuing, cross))
  })

  it("is remembered for a resumed session that shows no intermediates", async () => {
    const trust = await trusting(root.cert)
    const resumed = () => trust.identify(new X509Certificate(pump.cert), [], true)
    assert.isUndefined(resumed())
    const { chain } = identify(trust, pump, issuing) ?? assert.fail()
    assert.strictEqual(resumed()?.chain, chain)
  })
})

describe("the expiry of a connected client", () => {
  it("needs both clocks, so a step of the system's clock disconnects nobody", async () => {
    const trust = await trusting(root.cert)
    const peer = identify(trust, certify("pump", { by: root, until: Date.now() + day }))
    assert.isUndefined(trust.distrustOf(peer))
    const [system, monotonic] = [Date.now(), performance.now()]
    const after = (systemDays: number, monotonicDays: number) => {
      vi.spyOn(Date, "now").mockReturnValue(system + systemDays * day)
      vi.spyOn(performance, "now").mockReturnValue(monotonic + monotonicDays * day)
      const found = [trust.takeExpiry(), trust.distrustOf(peer, true)?.code, trust.distrustOf(peer)?.code]
      vi.restoreAllMocks()
      return found
    }
    assert.deepStrictEqual(after(2, 0), [false, undefined, "CERT_HAS_EXPIRED"])
    assert.deepStrictEqual(after(0, 2), [false, undefined, undefined])
    assert.deepStrictEqual(after(2, 2), [true, "CERT_HAS_EXPIRED", "CERT_HAS_EXPIRED"])
    assert.deepStrictEqual(after(2, 2), [false, "CERT_HAS_EXPIRED", "CERT_HAS_EXPIRED"])
  })
})

describe("CRLs", () => {
  const past = { until: Date.now() - 1_000 }
  const missing = (ca: string) => `the CA "${ca}" has signed no CRL of the listener`

  it.each([
    ["only the root has one", crlOf(root), missing("issuing")],
    ["the root's has expired", crlOf(issuing) + crlOf(root, [], past), 'the CRL of the CA "root" has expired'],
    ["the root's is forged", crlOf(issuing) + crlOf(certify("root")), missing("root")],
    ["an expired one is beside the current one", crlOf(issuing, [], past) + crlOf(issuing), undefined],
    ["another CA revokes the same serial number", crlOf(issuing) + crlOf(root, [pump]), undefined],
    ["there is only a delta CRL", crlOf(issuing, [], { isDelta: true }), missing("issuing")],
    [
      "a delta CRL has the client",
      crlOf(issuing) + crlOf(issuing, [pump], { isDelta: true }),
      "the client certificate was revoked"
    ]
  ])(
    "%s",
    async (_, crl, reason) => assert.strictEqual(reasonOf(await trusting(root.cert, crl), pump, issuing), reason)
  )

  it("a damaged one is an invalid setting", async () => {
    const crl = crlOf(root) + crlOf(issuing).replace(/\n.*\n/, "\n")
    const made = clientTrustOf({ ca: root.cert, crl }, { clientCertificate: "required" })
    assert.strictEqual((await Effect.runPromise(Effect.flip(made))).message, "crl: revocation list 2 is damaged")
  })

  it("the event loop runs while 100,000 entries are read", async () => {
    const crl = crlOf(issuing, [pump], { others: 100_000 })
    let turns = 0
    const turn = () => (turns++, next = setImmediate(turn))
    let next: ReturnType<typeof setImmediate> = setImmediate(turn)
    const trust = await trusting(root.cert, crl)
    clearImmediate(next)
    assert.isAtLeast(turns, 10)
    assert.strictEqual(reasonOf(trust, pump, issuing), "the client certificate was revoked")
    assert.isUndefined(reasonOf(trust, certify("valve", { by: issuing }), issuing))
  })

  it.skipIf(opensslMissing !== undefined).each([
    ["rsa:2048", "-sha512"],
    ["rsa:2048", "-sha256 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"],
    ["ec -pkeyopt ec_paramgen_curve:P-384", "-sha384"],
    ["ec -pkeyopt ec_paramgen_curve:P-384", "-sha256"],
    ["ed25519", ""]
  ])("OpenSSL signs one with %s %s", async (key, signing) => {
    const cwd = mkdtempSync(join(tmpdir(), "emqttd-crl-"))
    onTestFinished(() => rmSync(cwd, { recursive: true }))
    const openssl = (args: string) =>
      execFileSync("openssl", args.trim().split(" "), { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] })
    writeFileSync(join(cwd, "index"), "")
    writeFileSync(join(cwd, "ca.cnf"), "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ndefault_md = default\n")
    openssl(`req -x509 -nodes -subj /CN=ca -keyout ca.key -out ca.crt -newkey ${key} ${signing}`)
    const crl = openssl(
      `ca -config ca.cnf -gencrl -crldays 9 -keyfile ca.key -cert ca.crt ${signing.replace("-", "-md ")}`
    )
    const cert = readFileSync(join(cwd, "ca.crt"), "utf8")
    assert.isUndefined(reasonOf(await trusting(cert, crl), { cert }))
  })
})
