// Makes a short key under which the result for a client can be cached. The key covers all claims of the client,
// including the password, and all attributes from the listener. The key does not reveal the password, not even by
// guessing, because it depends on a secret of this process.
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
