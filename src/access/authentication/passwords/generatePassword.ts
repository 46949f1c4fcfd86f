// Makes random passwords with fast hashes. A slow hash only delays guessing, and nobody can guess 130 random bits.
// Invariant: this file alone makes such a hash, and it takes no password from outside.
import { pbkdf2Sync, randomBytes } from "node:crypto"
import { generatedIterations, type PasswordHash, type Pbkdf2Algorithm, pbkdf2Template } from "./PasswordHash.ts"

/** Each of the 32 characters has 5 bits. None looks like another, and none needs quotes in a shell or a URL. */
const alphabet = "abcdefghijkmnpqrstuvwxyz23456789"
/** The firmware of some devices takes at most 32 characters. */
const length = 26

export interface GeneratedPassword {
  readonly password: string
  readonly hash: PasswordHash
}

export const generatePassword = (algorithm: Pbkdf2Algorithm = "pbkdf2-sha256"): GeneratedPassword => {
  const password = Array.from(randomBytes(length), (byte) => alphabet[byte % alphabet.length]).join("")
  const template = pbkdf2Template(algorithm, generatedIterations)
  const { digest, iterations, salt } = template
  const hash = pbkdf2Sync(password, salt, iterations, digest === "sha256" ? 32 : 64, digest)
  return { password, hash: { ...template, hash } }
}
