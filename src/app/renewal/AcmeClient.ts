// The requests of ACME (RFC 8555) that an order needs. jose signs them, and platform/outbound/ sends them.
// Invariant: each request obeys the limits of `[outbound]`, uses HTTPS, and has a limit of time and size. That includes
// the URLs that the CA names.
import { Result, Schema } from "effect"
import { FlattenedSign, type JWK } from "jose"
import { createPrivateKey } from "node:crypto"
import { setTimeout as delay } from "node:timers/promises"
import { largestUploadBytes } from "../../access/uploads/Upload.ts"
import { readRoundedJson } from "../../platform/json/readJson.ts"
import { dialRefusedCode } from "../../platform/outbound/addressGuard.ts"
import type { Trusting } from "../../platform/outbound/fetchTrusting.ts"
import { errorCode, messageWithCauses } from "../../std/errors.ts"
import { isToken, OrderFailed, publicJwk } from "./challenges.ts"

const requestMillis = 30_000
/** The CA has this time for a validation, and again for the certificate. */
const pollingMillis = 5 * 60_000
const maxNonceRetries = 20
const longestRetryAfter = 7 * 86_400_000

const Problem = Schema.Struct({ type: Schema.optionalKey(Schema.String), detail: Schema.optionalKey(Schema.String) })
const Directory = Schema.Struct({ newNonce: Schema.String, newAccount: Schema.String, newOrder: Schema.String })
const Order = Schema.Struct({
  status: Schema.String,
  authorizations: Schema.Array(Schema.String),
  finalize: Schema.String,
  certificate: Schema.optionalKey(Schema.String),
  error: Schema.optionalKey(Problem)
})
const Authorization = Schema.Struct({
  status: Schema.String,
  identifier: Schema.Struct({ value: Schema.String }),
  challenges: Schema.Array(
    Schema.Struct({
      type: Schema.String,
      url: Schema.String,
      token: Schema.optionalKey(Schema.String),
      error: Schema.optionalKey(Problem)
    })
  )
})

interface Reply {
  readonly url: string
  readonly status: number
  readonly headers: Headers
  readonly text: string
}

const decoded = <A>(schema: Schema.Codec<A, unknown>, { text }: Reply): A | undefined =>
  Result.getOrUndefined(Schema.decodeUnknownResult(schema)(readRoundedJson(text)))

const unexpected = (url: string, what: string) =>
  new OrderFailed("invalid_response", `the response of ${url.slice(0, 200)} ${what}`)

const expect = <A>(schema: Schema.Codec<A, unknown>, reply: Reply): A => {
  const value = decoded(schema, reply)
  if (value === undefined) throw unexpected(reply.url, "is not ACME. Check acme.directory")
  return value
}

const locationOf = ({ headers, url }: Reply): string => {
  const location = headers.get("location")
  if (location === null) throw unexpected(url, "has no Location")
  return location
}

/** The header has seconds or a date. The date counts from the CA's own time, because our clock may be wrong. */
const retryAfter = ({ headers }: Reply): number => {
  const text = headers.get("retry-after") ?? ""
  const now = Date.parse(headers.get("date") ?? "") || Date.now()
  const millis = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - now
  return millis > 0 ? Math.min(millis, longestRetryAfter) : 0
}

const refusal = (problem: typeof Problem.Type | undefined, otherwise: string, waitMillis = 0): OrderFailed => {
  const code = /^urn:ietf:params:acme:error:(\w{1,40})$/.exec(problem?.type ?? "")?.[1] ?? "refused"
  return new OrderFailed(code, `the CA reports ${code}: ${problem?.detail ?? otherwise}`, waitMillis)
}

const textOf = async (url: string, { body }: Response): Promise<string> => {
  const chunks: Array<Uint8Array> = []
  let size = 0
  for await (const chunk of body ?? []) {
    if ((size += chunk.length) > largestUploadBytes) throw unexpected(url, "is too large")
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

const signed = (header: { alg: string } & Record<string, unknown>, payload: unknown, key: JWK | Uint8Array) =>
  new FlattenedSign(new TextEncoder().encode(JSON.stringify(payload) ?? "")).setProtectedHeader(header).sign(key)

interface Account {
  readonly email: string
  /** External account binding. The key is in base64url. */
  readonly binding: { readonly id: string; readonly key: string } | undefined
}

export interface Challenge {
  /** Without the `*.` of a wildcard. */
  readonly domain: string
  readonly token: string
  readonly url: string
  readonly authorization: string
}

export interface OpenOrder {
  readonly url: string
  readonly authorizations: ReadonlyArray<string>
  readonly finalize: string
}

/** Its methods reject with `OrderFailed`. */
export class AcmeClient {
  private readonly fetch: Trusting["fetch"]
  private readonly signal: AbortSignal
  private readonly key: JWK
  private readonly publicKey: JWK
  private directory: typeof Directory.Type = { newNonce: "", newAccount: "", newOrder: "" }
  private accountUrl: string | undefined
  private nonce: string | undefined

  /** `accountKey` is a key on the curve P-256, in PEM. */
  constructor(fetch: Trusting["fetch"], accountKey: string, signal: AbortSignal) {
    this.fetch = fetch
    this.signal = signal
    this.publicKey = publicJwk(accountKey)
    this.key = { ...this.publicKey, d: createPrivateKey(accountKey).export({ format: "jwk" }).d ?? "" }
  }

  /** For a key that it knows, the CA returns the existing account. */
  async logIn(directoryUrl: string, { binding, email }: Account): Promise<void> {
    this.directory = expect(Directory, this.accepted(await this.send(directoryUrl, { method: "GET" })))
    const url = this.directory.newAccount
    const externalAccountBinding = binding &&
      await signed({ alg: "HS256", kid: binding.id, url }, this.publicKey, Buffer.from(binding.key, "base64url"))
    const contact = email === "" ? undefined : [`mailto:${email}`]
    this.accountUrl = locationOf(await this.post(url, { termsOfServiceAgreed: true, contact, externalAccountBinding }))
  }

  async order(domains: ReadonlyArray<string>): Promise<OpenOrder> {
    const identifiers = domains.map((value) => ({ type: "dns", value }))
    const reply = await this.post(this.directory.newOrder, { identifiers })
    const order = expect(Order, reply)
    if (order.authorizations.length > domains.length) throw unexpected(reply.url, "has too many authorizations")
    return { ...order, url: locationOf(reply) }
  }

  /** Returns undefined if the CA still accepts an earlier proof. */
  async challengeOf(authorization: string, type: string): Promise<Challenge | undefined> {
    const { challenges, identifier, status } = expect(Authorization, await this.post(authorization))
    if (status === "valid") return undefined
    const { token = "", url = "" } = challenges.find((one) => one.type === type) ?? {}
    if (!isToken(token)) throw unexpected(authorization, `offers no valid challenge ${type}`)
    return { domain: identifier.value, token, url, authorization }
  }

  async validate({ authorization, domain, url }: Challenge): Promise<void> {
    await this.post(url, {})
    const { challenges, status } = await this.poll(Authorization, authorization, ["pending", "processing"])
    if (status === "valid") return
    throw refusal(challenges.find(({ error }) => error)?.error, `the authorization of ${domain} is ${status}`)
  }

  /** Returns the chain in PEM. */
  async finalize({ finalize, url }: OpenOrder, csr: Buffer): Promise<string> {
    const before = await this.poll(Order, url, ["pending"])
    if (before.status === "ready") await this.post(finalize, { csr: csr.toString("base64url") })
    const { certificate, error, status } = await this.poll(Order, url, ["ready", "processing"])
    if (status !== "valid" || certificate === undefined) throw refusal(error, `the order is ${status}`)
    return (await this.post(certificate)).text
  }

  private async poll<A extends { readonly status: string }>(
    schema: Schema.Codec<A, unknown>,
    url: string,
    unfinished: ReadonlyArray<string>
  ): Promise<A> {
    for (let waited = 0, pause = 250;; pause = Math.min(2 * pause, 10_000)) {
      const reply = await this.post(url)
      const value = expect(schema, reply)
      if (!unfinished.includes(value.status)) return value
      const millis = Math.max(pause, retryAfter(reply))
      if ((waited += millis) > pollingMillis) {
        throw new OrderFailed("timeout", "the CA does not finish the order within five minutes", retryAfter(reply))
      }
      await delay(millis, undefined, { signal: this.signal })
    }
  }

  /** Without a payload, this is a POST-as-GET. */
  private async post(url: string, payload?: object): Promise<Reply> {
    for (let retries = 0;; retries++) {
      if (this.nonce === undefined) this.accepted(await this.send(this.directory.newNonce, { method: "HEAD" }))
      const signer = this.accountUrl === undefined ? { jwk: this.publicKey } : { kid: this.accountUrl }
      const body = JSON.stringify(await signed({ alg: "ES256", nonce: this.nonce, url, ...signer }, payload, this.key))
      const reply = await this.send(url, { method: "POST", headers: { "content-type": "application/jose+json" }, body })
      const isBadNonce = reply.status >= 400 && refusal(decoded(Problem, reply), "").code === "badNonce"
      if (!isBadNonce || retries === maxNonceRetries) return this.accepted(reply)
    }
  }

  private accepted(reply: Reply): Reply {
    if (reply.status < 300) return reply
    throw refusal(decoded(Problem, reply), `status ${reply.status} at ${reply.url}`, retryAfter(reply))
  }

  private async send(url: string, init: RequestInit): Promise<Reply> {
    const address = URL.parse(url)
    if (address?.protocol !== "https:") {
      throw new OrderFailed("invalid_response", `the CA names ${JSON.stringify(url)}, which is no https:// URL`)
    }
    const late = AbortSignal.timeout(requestMillis)
    try {
      const response = await this.fetch(url, { ...init, signal: AbortSignal.any([this.signal, late]) })
      this.nonce = response.headers.get("replay-nonce") ?? undefined
      return { url, status: response.status, headers: response.headers, text: await textOf(url, response) }
    } catch (error) {
      if (error instanceof OrderFailed) throw error
      const reason = late.aborted ? `no response within ${requestMillis / 1000} s` : messageWithCauses(error)
      const code = errorCode(error) === dialRefusedCode ? "outbound" : "unreachable"
      throw new OrderFailed(code, `the request to the CA at ${address.host} failed: ${reason}`)
    }
  }
}
