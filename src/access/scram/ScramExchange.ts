// The server's side of one SCRAM exchange (RFC 5802, RFC 7677): two messages in, two out. A plain state machine that a
// connection uses once. Only a proof over the nonces of this exchange lets a client in. Until then the client cannot
// tell whether the user exists.
import { isUtf8 } from "node:buffer"
import { timingSafeEqual } from "node:crypto"
import { digest, hashOf, hmac } from "../../base/platform/scram.ts"
import { InputError } from "../../base/std/InputError.ts"
import type { RefusalCause } from "../../mqtt/ReasonCode.ts"
import type { ScramKeys, ScramMechanism } from "./ScramKeys.ts"

export type ScramStep =
  | { readonly _tag: "Challenge"; readonly data: Uint8Array }
  | { readonly _tag: "Success"; readonly userName: string; readonly data: Uint8Array }
  /** `reason` is for the operator's log. The client is told only that the exchange failed. */
  | {
    readonly _tag: "Failure"
    readonly reason: string
    readonly userName: string | undefined
    readonly cause?: RefusalCause
  }

/** Returns keys for any name. `known` is false if there is no such user. */
export type FindKeys = (userName: string) => { readonly keys: ScramKeys; readonly known: boolean }

export class ScramExchange {
  private readonly mechanism: ScramMechanism
  private readonly findKeys: FindKeys
  private readonly serverNonce: string
  private challenge: {
    readonly first: ClientFirst
    readonly serverFirst: string
    readonly nonce: string
    readonly keys: ScramKeys
    readonly known: boolean
  } | undefined
  private over = false

  constructor(mechanism: ScramMechanism, findKeys: FindKeys, serverNonce: string) {
    this.mechanism = mechanism
    this.findKeys = findKeys
    this.serverNonce = serverNonce
  }

  /** Takes the client's next message. After a success or a failure it takes no more. */
  take(message: Uint8Array | undefined): ScramStep {
    if (this.over) return failure("the exchange is over")
    const isText = message !== undefined && message.length <= maximumMessageSize && isUtf8(message)
    const step = isText ? this.step(decoder.decode(message)) : failure("no SCRAM message")
    this.over = step._tag !== "Challenge"
    return step
  }

  private step(text: string): ScramStep {
    return this.challenge === undefined ? this.onFirst(text) : this.onFinal(text, this.challenge)
  }

  private onFirst(text: string): ScramStep {
    const first = readClientFirst(text)
    if (first instanceof InputError) return failure(first.reason)
    const { authorizationName, nonce: clientNonce, userName } = first
    // A client cannot act for another user.
    if (authorizationName !== undefined && authorizationName !== userName) {
      return failure("it wants to act under another name", userName)
    }
    const { keys, known } = this.findKeys(userName)
    const nonce = clientNonce + this.serverNonce
    const serverFirst = `r=${nonce},s=${Buffer.from(keys.salt).toString("base64")},i=${keys.iterations}`
    this.challenge = { first, serverFirst, nonce, keys, known }
    return { _tag: "Challenge", data: bytesOf(serverFirst) }
  }

  private onFinal(text: string, challenge: NonNullable<typeof this.challenge>): ScramStep {
    const { first: { bare, gs2Header, userName }, keys, known, nonce, serverFirst } = challenge
    const final = readClientFinal(text)
    if (final instanceof InputError) return failure(final.reason, userName)
    // The client's first message was changed on the way, to force a weaker mechanism.
    if (final.channelBinding !== gs2Header) return failure("channel-bindings-dont-match", userName)
    if (final.nonce !== nonce) return failure("wrong nonce", userName)
    const { name, size } = hashOf[this.mechanism]
    const message = `${bare},${serverFirst},${final.withoutProof}`
    const signature = hmac(name, keys.storedKey, message)
    if (final.proof.length !== size) return failure("invalid-proof", userName)
    const clientKey = final.proof.map((byte, index) => byte ^ (signature[index] ?? 0))
    const fits = timingSafeEqual(digest(name, clientKey), keys.storedKey)
    if (!known) return failure("no such user with keys for this method", userName, "no_scram_keys")
    if (!fits) return failure("invalid-proof", userName, "wrong_password")
    const { keys: current, known: isThere } = this.findKeys(userName)
    if (!isThere || !timingSafeEqual(current.storedKey, keys.storedKey)) {
      return failure("this user was changed or removed meanwhile", userName)
    }
    const verifier = Buffer.from(hmac(name, keys.serverKey, message)).toString("base64")
    return { _tag: "Success", userName, data: bytesOf(`v=${verifier}`) }
  }
}

const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "utf8"))

const failure = (reason: string, userName?: string, cause?: RefusalCause): ScramStep => ({
  _tag: "Failure",
  reason,
  userName,
  ...cause && { cause }
})

// --- the client's messages -------------------------------------------------------------------------------------------
// They are read strictly by the grammar of RFC 5802 section 7. An error names the problem in the RFC's words.

/** client-first-message. */
interface ClientFirst {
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
interface ClientFinal {
  /** The decoded bytes of `c=`. */
  readonly channelBinding: string
  readonly nonce: string
  readonly proof: Uint8Array
  /** client-final-message-without-proof, a part of what the proof covers. */
  readonly withoutProof: string
}

/** The maximum size of a SCRAM message in bytes. No real name and nonce need more. */
const maximumMessageSize = 4_096

const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

/** "=2C" is ",", "=3D" is "=". Returns undefined for any other "=" (RFC 5802 section 5.1). */
const nameOf = (saslName: string): string | undefined => {
  if (saslName === "" || /=(?!2C|3D)/.test(saslName) || saslName.includes("\0")) return undefined
  return saslName.replaceAll("=2C", ",").replaceAll("=3D", "=")
}

const otherError = new InputError("other-error")

const isNonce = (text: string): boolean => /^[\x21-\x2b\x2d-\x7e]+$/.test(text)

const readClientFirst = (text: string): ClientFirst | InputError => {
  const [, gs2Header, flag, authorization, bare] = /^(([^,]*),([^,]*),)(.*)$/s.exec(text) ?? []
  if (gs2Header === undefined || flag === undefined || bare === undefined) return otherError
  // The broker offers no mechanism with channel binding. So the flag "y" shows no attack, and the flag "p" asks for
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

const readClientFinal = (text: string): ClientFinal | InputError => {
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
