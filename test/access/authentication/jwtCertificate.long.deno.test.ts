// A certificate from OpenSSL as the key for JWTs.
import { assert, it } from "@effect/vitest"
import { keySetOfPem } from "../../../src/access/tokens/KeySet.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"

it.skipIf(opensslMissing !== undefined)("the key of a certificate", () => {
  assert.deepStrictEqual(keySetOfPem(certificates().text("client.crt"))?.keys[0]?.algorithms, ["ES256"])
  assert.isUndefined(keySetOfPem(certificates().text("client.key")), "a private key is not for here")
})
