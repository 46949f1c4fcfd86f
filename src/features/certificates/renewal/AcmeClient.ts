// The signed requests of ACME (RFC 8555) that an order needs. jose signs them, and AcmeServer.ts sends them.
import { Schema } from "effect"
import { FlattenedSign, type JWK } from "jose"
import { createPrivateKey } from "node:crypto"
import {
  accepted,
  type AcmeServer,
  decoded,
  type Directory,
  expect,
  isTransient,
  Problem,
  refusal,
  refusalIn,
  type Reply,
  retryAfter,
  unexpected
} from "./AcmeServer.ts"
import { isToken, OrderFailed, publicJwk } from "./challenges.ts"

/** The CA has this time for a validation, and again for the certificate. */
const pollingMillis = 5 * 60_000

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
      status: Schema.optionalKey(Schema.String),
      token: Schema.optionalKey(Schema.String),
      error: Schema.optionalKey(Problem)
    })
  )
})

const locationOf = (reply: Reply): string => {
  const location = accepted(reply).headers.get("location")
  if (location === null) throw unexpected(reply.url, "has no Location")
  return location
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
  /** True if the CA validates it already, after an earlier attempt. */
  readonly hasBegun: boolean
}

export interface OpenOrder {
  readonly status: string
  readonly url: string
  readonly authorizations: ReadonlyArray<string>
  readonly finalize: string
}

/** Its methods reject with `OrderFailed`. */
export class AcmeClient {
  private readonly server: AcmeServer
  private readonly directory: Directory
  private readonly key: JWK
  private readonly publicKey: JWK
  private accountUrl: string | undefined

  /** `accountKey` is a key on the curve P-256, in PEM. */
  constructor(server: AcmeServer, directory: Directory, accountKey: string) {
    this.server = server
    this.directory = directory
    this.publicKey = publicJwk(accountKey)
    this.key = { ...this.publicKey, d: createPrivateKey(accountKey).export({ format: "jwk" }).d ?? "" }
  }

  /** For a key that it knows, the CA returns the existing account. */
  async logIn({ binding, email }: Account): Promise<void> {
    const url = this.directory.newAccount
    const externalAccountBinding = binding &&
      await signed({ alg: "HS256", kid: binding.id, url }, this.publicKey, Buffer.from(binding.key, "base64url"))
    const contact = email === "" ? undefined : [`mailto:${email}`]
    this.accountUrl = locationOf(await this.post(url, { termsOfServiceAgreed: true, contact, externalAccountBinding }))
  }

  /** `profile` may be "". `replaces` is the id of the former certificate (RFC 9773, section 5). */
  async order(domains: ReadonlyArray<string>, profile: string, replaces: string | undefined): Promise<OpenOrder> {
    const identifiers = domains.map((value) => ({ type: "dns", value }))
    const reply = await this.post(this.directory.newOrder, { identifiers, profile: profile || undefined, replaces })
    // The CA may report alreadyReplaced, or not know the certificate as one of this account. The codes for that differ.
    if (replaces !== undefined && reply.status >= 400 && reply.status !== 429 && retryAfter(reply) === 0) {
      return this.order(domains, profile, undefined)
    }
    const order = expect(Order, reply)
    if (order.authorizations.length > domains.length) throw unexpected(reply.url, "has too many authorizations")
    return { ...order, url: locationOf(reply) }
  }

  /** Returns undefined if the order has failed, or if the CA does not know it any more. */
  async findOrder(url: string): Promise<OpenOrder | undefined> {
    const reply = await this.post(url)
    const order = isTransient(reply) ? expect(Order, reply) : decoded(Order, reply)
    return order === undefined || order.status === "invalid" ? undefined : { ...order, url }
  }

  /** Returns undefined if the CA still accepts an earlier proof. */
  async challengeOf(authorization: string, type: string): Promise<Challenge | undefined> {
    const { challenges, identifier, status } = expect(Authorization, await this.post(authorization))
    if (status === "valid") return undefined
    const { status: state, token = "", url = "" } = challenges.find((one) => one.type === type) ?? {}
    if (!isToken(token)) throw unexpected(authorization, `offers no valid challenge ${type}`)
    return { domain: identifier.value, token, url, authorization, hasBegun: state === "processing" }
  }

  async validate({ authorization, domain, hasBegun, url }: Challenge): Promise<void> {
    if (!hasBegun) accepted(await this.post(url, {}))
    const { challenges, status } = await this.poll(Authorization, authorization, ["pending", "processing"])
    if (status === "valid") return
    throw refusal(challenges.find(({ error }) => error)?.error, `the authorization of ${domain} is ${status}`)
  }

  /** Returns the chain in PEM. */
  async finalize({ finalize, url }: OpenOrder, csr: Buffer): Promise<string> {
    const before = await this.poll(Order, url, ["pending"])
    if (before.status === "ready") {
      const failure = refusalIn(await this.post(finalize, { csr: csr.toString("base64url") }))
      // A repeated request gets this error if the CA has acted on the first one.
      if (failure !== undefined && failure.code !== "orderNotReady") throw failure
    }
    const { certificate, error, status } = await this.poll(Order, url, ["ready", "processing"])
    if (status !== "valid" || certificate === undefined) throw refusal(error, `the order is ${status}`)
    return accepted(await this.post(certificate)).text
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
      await this.server.pause(millis)
    }
  }

  /** Without a payload, this is a POST-as-GET. The response may be a refusal. */
  private post(url: string, payload?: object): Promise<Reply> {
    const { directory, server } = this
    return server.request(url, async () => {
      if (server.nonce === undefined) accepted(await server.request(directory.newNonce, () => ({ method: "HEAD" })))
      const signer = this.accountUrl === undefined ? { jwk: this.publicKey } : { kid: this.accountUrl }
      const body = JSON.stringify(
        await signed({ alg: "ES256", nonce: server.nonce, url, ...signer }, payload, this.key)
      )
      return { method: "POST", headers: { "content-type": "application/jose+json" }, body }
    })
  }
}
