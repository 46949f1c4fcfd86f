// The keys that verify tokens: a shared secret, or public keys (JWKS, RFC 7517). The keys are chosen here and not by
// jose's key sets, which do not say which key has signed a token. A client is disconnected when its key is withdrawn.
// Invariant: a key verifies only the algorithms of its own type (RFC 8725 section 3.1). A public key is never a secret.
import { Predicate } from "effect"
import type { JWK } from "jose"
import { createPublicKey, hash } from "node:crypto"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { tryOr } from "../../base/std/errors.ts"

export interface SigningKey {
  /** The `kid` of a JWKS. */
  readonly id: string | undefined
  /** Equal for equal keys, whatever their source and their `kid`. */
  readonly fingerprint: string
  readonly algorithms: ReadonlyArray<string>
  /** A likely cause of wrong signatures. */
  readonly hint?: string
  /** jose verifies with this, and imports a JWK once for each algorithm. */
  readonly material: Uint8Array | JWK
}

export const secretKey = (secret: Uint8Array): SigningKey => ({
  id: undefined,
  fingerprint: hash("sha256", secret, "base64url"),
  algorithms: ["HS256", "HS384", "HS512"],
  material: secret
})

export type Jwk = { readonly [name: string]: unknown }

/** By the curve, or by the type of a key without one. */
const algorithmsByType: ReadonlyMap<unknown, ReadonlyArray<string>> = new Map([
  ["RSA", ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]],
  ["EC P-256", ["ES256"]],
  ["EC P-384", ["ES384"]],
  ["EC P-521", ["ES512"]],
  ["OKP Ed25519", ["EdDSA", "Ed25519"]]
])

/** RFC 7518 section 3.3. */
const fewestRsaBits = 2_048

const textsOf = (jwk: Jwk, names: ReadonlyArray<string>): Record<string, string> =>
  Object.fromEntries(names.flatMap((name) => typeof jwk[name] === "string" ? [[name, jwk[name]]] : []))

const materialNames = ["kty", "crv", "e", "n", "x", "y"]

/** Returns undefined for a key that verifies nothing: one for encryption, a private or weak one, an unknown type. */
const publicKey = (jwk: Jwk): SigningKey | undefined => {
  const { alg, d, key_ops: operations, kid, use = "sig" } = jwk
  const mayVerify = operations === undefined || (Array.isArray(operations) && operations.includes("verify"))
  if (d !== undefined || use !== "sig" || !mayVerify) return undefined
  const material = textsOf(jwk, materialNames)
  const { crv, kty } = material
  // Microsoft Entra ID publishes keys without `alg`.
  const algorithms = (algorithmsByType.get(kty === "RSA" ? kty : `${kty} ${crv}`) ?? [])
    .filter((one) => alg === undefined || one === alg)
  const key = algorithms.length === 0
    ? undefined
    : tryOr(() => createPublicKey({ key: material, format: "jwk" }), undefined)
  if (key === undefined || (key.asymmetricKeyDetails?.modulusLength ?? Infinity) < fewestRsaBits) return undefined
  return {
    id: typeof kid === "string" ? kid : undefined,
    fingerprint: hash("sha256", key.export({ type: "spki", format: "der" }), "base64url"),
    algorithms,
    // Web Crypto is stricter than node:crypto about the base64 in a JWK.
    material: textsOf({ ...key.export({ format: "jwk" }) }, materialNames)
  }
}

export class KeySet {
  readonly keys: ReadonlyArray<SigningKey>
  /** A JWKS with only these keys. It is equal for equal sets, in whatever order a provider lists them. */
  readonly text: string

  constructor(given: ReadonlyArray<Jwk>) {
    const usable = given.flatMap((jwk) => {
      const key = publicKey(jwk)
      return key === undefined ? [] : { key, text: JSON.stringify(textsOf(jwk, ["kid", "alg", ...materialNames])) }
    })
    this.keys = usable.map(({ key }) => key)
    this.text = `{"keys":[${usable.map(({ text }) => text).sort().join()}]}`
  }

  /** A single key without an id, as that of a PEM file, fits each `kid`. Some libraries write null for no `kid`. */
  fitting(kid: unknown, algorithm: string): ReadonlyArray<SigningKey> {
    const { keys } = this
    const fitsAny = typeof kid !== "string" || (keys.length === 1 && keys[0]?.id === undefined)
    return keys.filter(({ algorithms, id }) => (fitsAny || id === kid) && algorithms.includes(algorithm))
  }

  has(fingerprint: string): boolean {
    return this.keys.some((key) => key.fingerprint === fingerprint)
  }
}

const maxKeys = 100

/** Returns undefined if the text is no JWKS. */
export const parseKeySet = (text: string): KeySet | undefined => {
  const document = readRoundedJson(text)
  if (!Predicate.hasProperty(document, "keys") || !Array.isArray(document.keys)) return undefined
  const given: ReadonlyArray<unknown> = document.keys
  return given.length <= maxKeys && given.every(isKey) ? new KeySet(given) : undefined
}

const isKey = (value: unknown): value is Jwk => Predicate.hasProperty(value, "kty") && typeof value.kty === "string"

/** Reads a public key or a certificate. Returns undefined for anything else, also for a private key. */
export const keySetOfPem = (pem: string): KeySet | undefined =>
  pem.includes("PRIVATE KEY")
    ? undefined
    : tryOr(() => new KeySet([{ ...createPublicKey(pem).export({ format: "jwk" }) }]), undefined)
