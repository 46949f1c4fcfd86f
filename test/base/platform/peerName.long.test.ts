// The names in client certificates as OpenSSL makes them: one certificate has one common name, however its subject is written.
import { assert, describe, it } from "@effect/vitest"
import { X509Certificate } from "node:crypto"
import { spawnSync } from "node:child_process"
import { peerNameOf } from "../../../src/base/platform/peerName.ts"
import { opensslMissing } from "../../support/certificates.ts"

const namesOf = (subject: string, ...more: ReadonlyArray<string>) => {
  const args = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-utf8"]
  const made = spawnSync("openssl", [...args, "-keyout", "/dev/null", "-subj", subject, ...more], { encoding: "utf8" })
  return peerNameOf(new X509Certificate(made.stdout))
}

describe.skipIf(opensslMissing !== undefined)("the common name of a certificate", () => {
  it.each([
    ["/O=x/CN=bob", "bob"],
    ["/O=x/CN=bob+UID=7", "bob"],
    ["/O=x/UID=7+CN=bob", "bob"],
    ["/CN=first/CN=bob", "bob"],
    ["/O=x + CN=eve/CN=bob", "bob"],
    ["/CN=a \\+ CN=eve", "a + CN=eve"],
    ["/O=x\nCN=eve/CN=bob", "bob"],
    ["/CN=bob\nCN=eve", "bob\nCN=eve"],
    ["/CN=zoë, jr.", "zoë, jr."]
  ])("%j: %j", (subject, name) => assert.strictEqual(namesOf(subject)?.commonName, name))

  it("two different subjects never have the same name", () => {
    assert.strictEqual(namesOf("/O=x/CN=bob")?.distinguishedName, "CN=bob,O=x")
    const plain = namesOf("/CN=bob/CN=eve")?.distinguishedName
    assert.strictEqual(plain, "CN=eve,CN=bob")
    for (const forged of ["/CN=bob\nCN=eve", "/CN=eve,CN=bob", "/O=a\\\\b/CN=eve,CN=bob"]) {
      assert.notStrictEqual(namesOf(forged)?.distinguishedName, plain)
    }
  })
})

it.skipIf(opensslMissing).each([
  ["DNS:a.example,DNS:b.example", "DNS:a.example"],
  ["critical,DNS:shared.example,URI:spiffe://example/pump", "URI:spiffe://example/pump"],
  ["IP:192.0.2.1,email:ann@example.com", "email:ann@example.com"],
  ["IP:192.0.2.1", undefined],
  ["DNS:*.example,email:ann@example.com", undefined],
  // The DNS name "a", NUL, "b".
  ["DER:30058203610062", undefined]
])("the alternative name in %s is %s", (names, expected) => {
  assert.strictEqual(namesOf("/O=x", "-addext", `subjectAltName=${names}`)?.alternativeName, expected)
})
