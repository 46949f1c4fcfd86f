// Reads the two messages that a SCRAM client sends, strictly by the grammar of RFC 5802 section 7. An error names the
// problem in the RFC's words.
import { InputError } from "../../std/InputError.ts"

/** client-first-message. */
export interface ClientFirst {
  /** The header, such as "n,,". The second message has to repeat it. */
  readonly gs2Header: string
  /** The name that the client wants to act under. Undefined means its own. */
  readonly authorizationName: string | undefined
  readonly userName: string
  readonly nonce: string
  /** client-first-message-bare, a part of what the proof covers. */
  readonly bare: string
}

/** client-final-message. */
export interface ClientFinal {
  /** The decoded bytes of `c=`. */
  readonly channelBinding: string
  readonly nonce: string
  readonly proof: Uint8Array
  /** client-final-message-without-proof, a part of what the proof covers. */
  readonly withoutProof: string
}

/** The maximum size of a SCRAM message in bytes. No real name and nonce need more. */
export const maximumMessageSize = 4_096

export const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

/** "=2C" is ",", "=3D" is "=". Returns undefined for any other "=" (RFC 5802 section 5.1). */
const nameOf = (saslName: string): string | undefined => {
  if (saslName === "" || /=(?!2C|3D)/.test(saslName) || saslName.includes("\0")) return undefined
  return saslName.replaceAll("=2C", ",").replaceAll("=3D", "=")
}

const otherError = new InputError("other-error")

const isNonce = (text: string): boolean => /^[\x21-\x2b\x2d-\x7e]+$/.test(text)

export const readClientFirst = (text: string): ClientFirst | InputError => {
  const [, gs2Header, flag, authorization, bare] = /^(([^,]*),([^,]*),)(.*)$/s.exec(text) ?? []
  if (gs2Header === undefined || flag === undefined || bare === undefined) return otherError
  // The broker offers no mechanism with channel binding. So the flag "y" is not a downgrade, and the flag "p" asks for
  // a mechanism that does not exist here.
  if (flag.startsWith("p=")) return new InputError("server-does-support-no-channel-binding")
  if (flag !== "n" && flag !== "y") return otherError
  const given = authorization === "" ? undefined : /^a=(.*)$/s.exec(authorization ?? "")?.[1]
  if (authorization !== "" && given === undefined) return otherError
  const authorizationName = given === undefined ? undefined : nameOf(given)
  if (given !== undefined && authorizationName === undefined) return new InputError("invalid-username-encoding")
  const [first = "", second = ""] = bare.split(",")
  if (first.startsWith("m=")) return new InputError("extensions-not-supported")
  if (!first.startsWith("n=")) return otherError
  const userName = nameOf(first.slice(2))
  if (userName === undefined) return new InputError("invalid-username-encoding")
  const nonce = second.slice(2)
  if (!second.startsWith("r=") || !isNonce(nonce)) return otherError
  return { gs2Header, authorizationName, userName, nonce, bare }
}

export const readClientFinal = (text: string): ClientFinal | InputError => {
  const [, withoutProof, encodedProof] = /^(.*),p=([^,]*)$/s.exec(text) ?? []
  if (withoutProof === undefined || encodedProof === undefined) return otherError
  const [binding = "", nonce = ""] = withoutProof.split(",")
  if (!binding.startsWith("c=") || !nonce.startsWith("r=")) return otherError
  const channelBinding = fromBase64(binding.slice(2))
  const proof = fromBase64(encodedProof)
  if (channelBinding === undefined || proof === undefined) return new InputError("invalid-encoding")
  return { channelBinding: channelBinding.toString("latin1"), nonce: nonce.slice(2), proof, withoutProof }
}

/** Decodes base64 as the RFC demands it, with padding and nothing else. */
const fromBase64 = (text: string): Buffer | undefined => {
  const bytes = Buffer.from(text, "base64")
  return bytes.toString("base64") === text ? bytes : undefined
}
