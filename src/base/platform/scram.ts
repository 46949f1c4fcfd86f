// The keys of SCRAM (RFC 5802 section 3), for its server in access/scram/ and its client in kafka/.
import { createHmac, hash, pbkdf2 } from "node:crypto"
import { promisify } from "node:util"

/** `name` is that in node:crypto. */
export const hashOf = {
  "SCRAM-SHA-1": { name: "sha1", size: 20 },
  "SCRAM-SHA-256": { name: "sha256", size: 32 },
  "SCRAM-SHA-512": { name: "sha512", size: 64 }
} as const

export const hmac = (name: string, key: Uint8Array, message: string): Uint8Array =>
  new Uint8Array(createHmac(name, key).update(message, "utf8").digest())

export const digest = (name: string, bytes: Uint8Array): Uint8Array => new Uint8Array(hash(name, bytes, "buffer"))

/** The many iterations run beside the event loop. */
export const deriveKeys = async (mechanism: keyof typeof hashOf, password: string, salt: Uint8Array, count: number) => {
  const { name, size } = hashOf[mechanism]
  const salted = await promisify(pbkdf2)(password, salt, count, size, name)
  const clientKey = hmac(name, salted, "Client Key")
  return { clientKey, storedKey: digest(name, clientKey), serverKey: hmac(name, salted, "Server Key") }
}
