// The certificates that the broker makes, as OpenSSL and the runtime read them. test/cli/init.long.test.ts lets clients
// connect with them.
import { afterAll, assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { spawnSync } from "node:child_process"
import { createPrivateKey, X509Certificate } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { ownHosts, readHosts } from "../../../src/broker/listener/certificates/hostNames.ts"
import { caOf, issueCertificate, newKeys } from "../../../src/broker/listener/certificates/issueCertificate.ts"
import {
  type CertifiedKey,
  makeCa,
  makeCertificate,
  renewCertificate
} from "../../../src/broker/listener/certificates/makeCertificate.ts"
import { opensslMissing } from "../../support/certificates.ts"

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-made-"))
afterAll(() => fs.rmSync(folder, { recursive: true }))

const verifies = (ca: CertifiedKey, { certificate }: CertifiedKey, ...more: ReadonlyArray<string>): boolean => {
  fs.writeFileSync(path.join(folder, "ca.crt"), ca.certificate)
  const strict = ["-x509_strict", "-check_ss_sig", "-auth_level", "3", "-purpose", "sslserver"]
  const args = ["verify", ...strict, "-CAfile", "ca.crt", ...more]
  return spawnSync("openssl", args, { cwd: folder, input: certificate }).status === 0
}

describe.skipIf(opensslMissing !== undefined)("a certificate that the broker makes", () => {
  const now = Date.now()
  const ca = makeCa(now)
  const longName = `${"a".repeat(63)}.${"b".repeat(63)}.example`
  const addresses = ["192.0.2.1", "::1", "2001:db8::", "2001:db8:1:2:3:4:5:6", "::ffff:192.0.2.9"]
  const server = makeCertificate(ca, [longName, "broker", "*.plant.example", ...addresses], now)

  it("passes the strict checks of OpenSSL for each of its hosts, and for no other", () => {
    for (const name of [longName, "broker", "a.plant.example"]) {
      assert.isTrue(verifies(ca, server, "-verify_hostname", name), name)
    }
    for (const address of addresses) assert.isTrue(verifies(ca, server, "-verify_ip", address), address)
    assert.isFalse(verifies(ca, server, "-verify_hostname", "plant.example"))
    assert.isFalse(verifies(ca, server, "-verify_ip", "192.0.2.2"))
    assert.isFalse(verifies(makeCa(now), server))
  })

  it("fits its key, and cannot sign other certificates", () => {
    assert.isTrue(new X509Certificate(server.certificate).checkPrivateKey(createPrivateKey(server.key)))
    assert.isFalse(verifies(server, makeCertificate(server, ["other"], now), "-partial_chain"))
  })

  it("is valid for a client whose clock is some hours behind, and ends within 825 days", () => {
    const at = (hours: number) => ["-attime", String(Math.round(now / 1000) + hours * 3_600)]
    assert.deepStrictEqual(
      [-23, 819 * 24, 824 * 24].map((hours) => verifies(ca, server, ...at(hours))),
      [true, true, false]
    )
  })

  it("has each address also as a DNS name, for mbedTLS 2", () => {
    const names = new X509Certificate(server.certificate).subjectAltName?.split(", ")
    assert.includeMembers(names ?? [], addresses.map((address) => `DNS:${address}`))
  })

  it("is renewed with the same key, subject and hosts", () => {
    const first = makeCertificate(ca, ["broker", "192.0.2.1", "2001:db8::1"], now - 900 * 86_400_000)
    const renewed = { ...first, certificate: renewCertificate(ca, first.certificate + ca.certificate, now) }
    assert.deepStrictEqual([first, renewed].map((one) => verifies(ca, one, "-verify_ip", "2001:db8::1")), [false, true])
    const [before, after] = [new X509Certificate(first.certificate), new X509Certificate(renewed.certificate)]
    assert.deepStrictEqual([after.subject, after.subjectAltName], [before.subject, before.subjectAltName])
    assert.isTrue(after.checkPrivateKey(createPrivateKey(first.key)))
  })

  it("has a CA of its key type, which its signature identifies", async () => {
    const ecdsa = issueCertificate([], ["broker"], now)
    const rsa = issueCertificate(ecdsa.uploads, ["broker"], now, await Effect.runPromise(newKeys("rsa")))
    const all = [...ecdsa.uploads, ...rsa.uploads]
    const typeOf = (pem: string) => new X509Certificate(pem).publicKey.asymmetricKeyType
    for (const [issued, type] of [[ecdsa, "ec"], [rsa, "rsa"]] as const) {
      const certificate = all.find(({ name }) => name === issued.files.certificate)?.text ?? ""
      assert.strictEqual(caOf(all, certificate)?.certificate, issued.ca)
      assert.deepStrictEqual([certificate, issued.ca].map(typeOf), [type, type])
      assert.isTrue(verifies({ certificate: issued.ca, key: "" }, { certificate, key: "" }, "-auth_level", "2"))
    }
    assert.deepStrictEqual([caOf(all, server.certificate), caOf(all, "")], [undefined, undefined])
  })

  it("can be valid beyond the year 2049", () => {
    const later = Date.UTC(2049, 5, 1)
    const future = makeCa(later)
    const moment = String(Date.UTC(2050, 5, 1) / 1000)
    assert.isTrue(verifies(future, makeCertificate(future, ["broker"], later), "-attime", moment))
  })
})

describe("the hosts of a certificate", () => {
  it("get the form that clients compare", () => {
    assert.deepStrictEqual(
      readHosts([" Broker.Example. ", "broker.example", "bücher.example", "[::1]", "*.plant.example", "my_host", "1a"]),
      Result.succeed(["broker.example", "xn--bcher-kva.example", "::1", "*.plant.example", "my_host", "1a"])
    )
  })

  it.each([
    "",
    "a b",
    "a:8883",
    "mqtts://a",
    "a/b",
    "a..b",
    "-a",
    "*",
    "a.*.b",
    "10.1",
    "1.2.3.400",
    "0x7f000001",
    "fe80::1%eth0",
    "a\0b",
    "a@b"
  ])(
    "do not include %j",
    (text) => assert.isTrue(Result.isFailure(readHosts(["localhost", text])))
  )

  it("are at least one, and not too many", () => {
    assert.isTrue(Result.isFailure(readHosts([])))
    assert.isTrue(Result.isFailure(readHosts(Array.from({ length: 101 }, (_, index) => `host-${index}`))))
  })

  it("include this machine by default", () => {
    assert.includeMembers([...ownHosts()], ["localhost", "127.0.0.1", "::1"])
    assert.deepStrictEqual(readHosts(ownHosts()), Result.succeed(ownHosts()))
  })
})
