// Revocation lists and the certificates that they name, as OpenSSL writes both.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { X509Certificate } from "node:crypto"
import { certificateId, indexLists, isDamaged, listExpiries } from "../../../src/base/platform/revocation.ts"
import { type CertificateName, certificates, opensslMissing } from "../../support/certificates.ts"

const idOf = (name: CertificateName) => certificateId(new X509Certificate(certificates().text(`${name}.crt`)).raw)

describe.skipIf(opensslMissing !== undefined)("revocation lists", () => {
  it.effect("finds exactly the revoked certificates, also with several lists in one file", () =>
    Effect.gen(function* () {
      const [full, empty] = [certificates().text("crl.pem"), certificates().text("crl-empty.pem")]
      const lists = yield* indexLists(`${empty}\n${full}`)
      assert.deepStrictEqual(lists.map((list) => list.revokes(idOf("revoked"))), [false, true])
      assert.deepStrictEqual(lists.map((list) => list.revokes(idOf("client"))), [false, false])
      assert.notStrictEqual(idOf("client"), idOf("server"))
    }))

  it("reads the CA and the next date of each list", () => {
    const [list, ...more] = listExpiries(certificates().text("crl.pem"))
    assert.deepStrictEqual([list?.ca, more], ["Test CA", []])
    const days = ((list?.at ?? 0) - Date.now()) / 86_400_000
    assert.isTrue(days > 29 && days <= 30, `${days} days`)
    assert.strictEqual(
      listExpiries(`${certificates().text("crl.pem")}${certificates().text("crl-empty.pem")}`).length,
      2
    )
    assert.deepStrictEqual(listExpiries(undefined), [])
  })

  it.effect("recognizes damaged bytes without an exception", () =>
    Effect.gen(function* () {
      const body = certificates().text("crl.pem").replace(/-----[^-]+-----/g, "")
      const bytes = Buffer.from(body, "base64")
      for (let length = 0; length < bytes.length; length += 7) {
        const cut = bytes.subarray(0, length).toString("base64")
        const list = `-----BEGIN X509 CRL-----\n${cut}\n-----END X509 CRL-----`
        assert.isTrue(isDamaged(list))
        yield* indexLists(list)
        listExpiries(list)
        certificateId(bytes.subarray(0, length))
      }
    }))
})
