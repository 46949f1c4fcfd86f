// What the check of a TLS set-up finds, and what it leaves alone.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { rootCertificates } from "node:tls"
import { examineTls, newErrors } from "../../../src/broker/listener/certificates/examineTls.ts"
import { makeCa } from "../../../src/broker/listener/certificates/makeCertificate.ts"
import type { TlsSetup } from "../../../src/broker/listener/certificates/TlsSetup.ts"
import { certificatesIn, chainOf, printedName, validityOf } from "../../../src/base/platform/certificateChain.ts"
import { runtime } from "../../../src/base/platform/runtimeName.ts"
import { opensslMissing } from "../../support/certificates.ts"
import { SmallPki } from "../../support/SmallPki.ts"

const day = 86_400_000

interface Given extends Partial<Pick<TlsSetup, "ciphers" | "peerCertificate" | "role">> {
  /** Names of certificates, with spaces between them. */
  readonly own?: string
  readonly sni?: string
  readonly ca?: string
  readonly moreCas?: string
  /** "mid:50" is a CRL of "mid" for 50 days. */
  readonly crl?: string
  readonly inDays?: number
  readonly isFromAcme?: boolean
}

describe.skipIf(opensslMissing !== undefined)("the check of a TLS set-up", () => {
  let pki: SmallPki
  beforeAll(() => {
    pki = new SmallPki({
      root: { isCa: true },
      mid: { by: "root", isCa: true },
      low: { by: "mid", isCa: true },
      other: { isCa: true },
      direct: { by: "root" },
      leaf: { by: "mid" },
      deep: { by: "low" },
      self: {},
      public: { by: "mid", extension: "certificatePolicies=2.23.140.1.2.1" },
      forClients: { by: "root", extension: "extendedKeyUsage=clientAuth" },
      forServers: { by: "root", extension: "extendedKeyUsage=serverAuth" },
      signsNothing: { by: "root", extension: "keyUsage=keyAgreement" },
      belowLeaf: { by: "direct" },
      brief: { by: "root", days: 100 },
      sixDays: { by: "mid", days: 6 },
      briefMid: { by: "root", isCa: true, days: 100, subject: "mid", keyOf: "mid" },
      briefRoot: { isCa: true, days: 100, subject: "root", keyOf: "root" },
      formerRoot: { isCa: true, days: 100, subject: "root" },
      crossSign: { by: "other", isCa: true, days: 100, subject: "root", keyOf: "root" }
    })
  })
  afterAll(() => pki.remove())

  const examined = (given: Given) => {
    const { ca, crl, inDays = 0.01, isFromAcme, moreCas = "", own = "direct", sni, ...rest } = given
    const file = (key: string, text: string) => ({ setting: `t.${key}`, file: `${key}.pem`, text })
    const texts = (names: string) => pki.text(...names.split(" "))
    const lists = crl?.split(" ").map((one) => one.split(":")).map(([by = "", days = 365]) => pki.crl(by, Number(days)))
    return examineTls({
      table: "t",
      role: "server",
      own: [{ ...file("certificate", texts(own)), isFromAcme }, ...sni ? [file("sni_certificates", texts(sni))] : []],
      ca: ca === undefined ? undefined : file("ca", texts(ca) + moreCas),
      crl: lists && file("crl", pki.text(...lists)),
      peerCertificate: ca === undefined ? "off" : "required",
      ...rest
    }, Date.now() + inDays * day)
  }
  const found = (given: Given) =>
    examined(given).findings.map(({ level, problem, setting }) => `${level} ${setting.slice(2)} ${problem}`).join(", ")

  const rows: ReadonlyArray<readonly [string, Given, string, RegExp?]> = [
    ["a leaf of a root", {}, ""],
    ["a self-signed leaf", { own: "self" }, ""],
    ["a whole chain", { own: "deep low mid root" }, ""],
    ["a leaf of an unknown private CA", { own: "leaf" }, ""],
    ["a public leaf with its CA", { own: "public mid" }, ""],
    [
      "a public leaf alone",
      { own: "public" },
      "warning certificate intermediate",
      /"public" in certificate.pem.*"mid"/
    ],
    ["half a chain", { own: "deep low", ca: "mid root" }, "warning certificate intermediate", /Append it from ca.pem/],
    ["a wrong order", { own: "deep mid low" }, "warning certificate order", /"mid" in certificate.pem comes before/],
    ["a stranger", { own: "leaf mid other" }, "warning certificate stranger", /"other"/],
    ["a leaf as a CA", { own: "belowLeaf direct" }, "warning certificate key_usage", /"direct".*CA:TRUE/],
    ["a client's certificate on a server", { own: "forClients" }, "error certificate key_usage", /serverAuth/],
    ["a key that may not sign", { own: "signsNothing" }, "error certificate key_usage", /digitalSignature/],
    ["a server's certificate on a bridge", { own: "forServers", role: "client" }, "warning certificate key_usage"],
    [
      "the same on a node",
      { own: "forServers", role: "node", ca: "root" },
      "error certificate key_usage",
      /clientAuth/
    ],
    ["a node of another CA", { role: "node", ca: "other" }, "warning certificate intermediate"],
    ["a leaf 31 days before its end", { own: "brief", inDays: 69 }, ""],
    ["a leaf 29 days before its end", { own: "brief", inDays: 71 }, "notice certificate expiry"],
    ["a leaf 13 days before its end", { own: "brief", inDays: 87 }, "warning certificate expiry", /expires at 2\d{3}-/],
    ["an expired leaf", { own: "brief", inDays: 101 }, "error certificate expiry", /"brief".* has expired at/],
    ["an expired leaf beside a valid one", { sni: "brief", inDays: 101 }, "warning sni_certificates expiry"],
    ["a leaf from the future", { own: "self", inDays: -1 / 24 }, "warning certificate not_yet_valid"],
    ["a clock that is not set", { ca: "root", inDays: -15_000 }, ""],
    ["six days from ACME, in time", { own: "sixDays mid", isFromAcme: true, inDays: 4.2 }, ""],
    ["six days from ACME, late", { own: "sixDays mid", isFromAcme: true, inDays: 4.6 }, "warning certificate expiry"],
    ["an intermediate that expires", { own: "leaf briefMid", inDays: 90 }, "warning certificate expiry", /CA "mid"/],
    ["the same if ca has it too", { own: "leaf briefMid", ca: "briefMid root", inDays: 90 }, "warning ca expiry"],
    [
      "the same if only ca has its successor",
      { own: "leaf briefMid", ca: "mid root", inDays: 90 },
      "warning certificate expiry"
    ],
    ["an expired cross-sign", { own: "direct crossSign", ca: "root crossSign", inDays: 101 }, ""],
    ["a CA of clients that expires", { ca: "briefRoot", inDays: 90 }, "warning ca expiry", /"root" in ca.pem/],
    ["the only CA, expired", { ca: "briefRoot", inDays: 101 }, "error ca expiry"],
    ["the same if optional", { ca: "briefRoot", inDays: 101, peerCertificate: "optional" }, "warning ca expiry"],
    ["one of two CAs, expired", { ca: "formerRoot other", inDays: 101 }, "warning ca expiry"],
    ["a renewed CA", { ca: "briefRoot root", inDays: 90 }, ""],
    ["a CA whose successor has another key", { ca: "formerRoot root", inDays: 90 }, "warning ca expiry"],
    ["the same after its end", { ca: "formerRoot root", inDays: 101 }, ""],
    ["a CRL of each CA", { ca: "mid root", crl: "mid root" }, ""],
    ["a CRL of only the issuing CA", { ca: "mid root", crl: "mid" }, ""],
    ["a CRL of only the root", { ca: "mid root", crl: "root" }, "warning crl no_crl", /no CRL of the CA "mid"/],
    ["a CRL with a wrong signature", { ca: "root", crl: "formerRoot" }, "error crl no_crl", /another key/],
    ["a CRL of another CA", { ca: "root", crl: "root other" }, "warning crl foreign_crl", /CRL of "other"/],
    ["a CRL of a CA that clients may send", { ca: "root", crl: "mid" }, "warning crl no_crl, warning crl foreign_crl"],
    ["a CRL that expires", { ca: "root", crl: "root:10" }, "warning crl expiry", /CRL of "root" in crl.pem expires/],
    ["the only CRL, expired", { ca: "root", crl: "root:10", inDays: 11 }, "error crl expiry"],
    ["an expired CRL beside its successor", { ca: "root", crl: "root:10 root", inDays: 11 }, ""],
    [
      "a built-in CA without a CRL",
      { ca: "root", crl: "root", moreCas: makeCa(0, undefined, "client").certificate },
      ""
    ]
  ]
  const ofBun: typeof rows = [
    ["a ca without a root", { ca: "mid" }, "error ca no_root", /"mid" in ca.pem is no root.*Add "root"/],
    ["the same on a bridge", { ca: "mid", role: "client" }, "warning ca no_root"],
    ["one of two CAs without a root", { ca: "mid other" }, "warning ca no_root"],
    ["supported ciphers", { ciphers: "ECDHE+AESGCM:AES128-SHA:!DHE:@STRENGTH" }, ""],
    [
      "unsupported ciphers",
      { ciphers: "AES128-SHA:AES128-SHA256,TLS_RSA_WITH_AES_256_CBC_SHA" },
      "warning ciphers ciphers",
      /support AES128-SHA256, TLS_RSA_WITH_AES_256_CBC_SHA\. Use/
    ]
  ]
  it.for([...rows, ...runtime === "deno" ? [] : ofBun])("%s", ([, given, expected, message]) => {
    assert.strictEqual(found(given), expected)
    if (message !== undefined) assert.match(examined(given).findings[0]?.message ?? "", message)
  })

  it("reports only the private CA in a copy of the system's CAs", () => {
    const given = { own: "self", ca: "formerRoot", moreCas: rootCertificates.join("\n"), role: "client" } as const
    assert.strictEqual(found({ ...given, inDays: 90 }), "warning ca expiry")
    const ends = certificatesIn(given.moreCas).map((one) => (validityOf(one).to - Date.now()) / day)
    assert.strictEqual(found({ ...given, inDays: Math.min(...ends.filter((days) => days > 102)) - 1 }), "")
  })

  it("holds until a finding changes, and for a day at most", () => {
    const end = Math.min(...certificatesIn(pki.text("brief")).map((one) => validityOf(one).to))
    assert.strictEqual(examined({ own: "brief", inDays: 99.5 }).until, end)
    assert.strictEqual(examined({ own: "brief", inDays: 85.5 }).until, end - 14 * day)
    assert.isAtMost(examined({ inDays: 0 }).until, Date.now() + day)
  })

  it("counts an error as new only if the former set-up did not have it", () => {
    const [good, expired] = [examined({}).findings, examined({ own: "brief", inDays: 101 }).findings]
    const misused = examined({ own: "forClients" }).findings
    const pairs = [[good, expired], [expired, expired], [expired, misused], [expired, good]] as const
    assert.deepStrictEqual(pairs.map(([former, next]) => newErrors(former, next).length), [1, 0, 1, 0])
  })

  it("builds the chain through valid CAs with the right key", () => {
    const pool = certificatesIn(pki.text("formerRoot", "briefMid", "other", "mid", "root"))
    const chains = certificatesIn(pki.text("leaf")).map((leaf) => chainOf(leaf, pool, Date.now() + 101 * day))
    assert.deepStrictEqual(chains[0]?.certificates.map(printedName), ["leaf", "mid", "root"])
    assert.deepStrictEqual(chains[0]?.certificates.map((one) => pool.indexOf(one)), [-1, 3, 4])
  })
})
