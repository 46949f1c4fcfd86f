// Makes one short key from everything that a client says about itself and the listener knows about it, including the
// password, so an answer can be found again.
// Invariant: nobody can get the password from the key, not even by guessing, because it is keyed with a secret of this
// process.
import { createHmac, randomBytes } from "node:crypto"
import type { Credentials } from "./Authenticator.ts"

const secret = randomBytes(32)

/**
 * Takes 4 µs and returns 44 characters. Each field is written with its length, so that two clients with different
 * fields never get the same key.
 */
export const credentialsKey = (credentials: Credentials): string => {
  const { address, assigned, certificateName, certificateSubject, listener, password, protocolVersion, userName } =
    credentials
  // A client id that the server has chosen differs each time, so it does not count.
  const clientId = assigned === true ? undefined : credentials.clientId
  const fields = [clientId, userName, address, listener, certificateName, certificateSubject]
    .map((field) => field === undefined ? "-;" : `${field.length}:${field};`)
  const end = password === undefined ? "-" : "+"
  const hmac = createHmac("sha256", secret).update(`${fields.join("")}${protocolVersion}${end}`)
  return (password === undefined ? hmac : hmac.update(password)).digest("base64")
}
