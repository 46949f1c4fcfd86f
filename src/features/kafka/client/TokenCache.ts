// Gets access tokens with the client credentials grant of OAuth 2.0 (RFC 6749 section 4.4). All connections of a
// client share one token, and one request for the next.
import { Predicate, Result } from "effect"
import { readFile } from "node:fs/promises"
import { decodePem } from "../../../base/platform/decodePem.ts"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { dialRefusedCode } from "../../../base/platform/outbound/addressGuard.ts"
import { boundedBody } from "../../../base/platform/outbound/boundedBody.ts"
import { fetchTrusting } from "../../../base/platform/outbound/fetchTrusting.ts"
import { requestError } from "../../../base/platform/outbound/httpExchange.ts"
import { systemCas } from "../../../base/platform/outbound/systemCas.ts"
import { errorCode } from "../../../base/std/errors.ts"
import { KafkaFailed, kafkaFailed } from "./KafkaFailed.ts"
import type { KafkaTarget, OauthLogin } from "./KafkaTarget.ts"

const largestResponseBytes = 256 * 1024
/** For a response without `expires_in`. */
const usualLifeSeconds = 60
/** Less than the share of a SASL session in sasl.ts, so the connection that takes over has a new token. */
const renewalShare = 0.75

interface Token {
  readonly text: string
  /** Times of `performance.now`. */
  readonly renewAt: number
  readonly expiresAt: number
}

/** Returns no fields if the body is too large or no JSON object. */
const fieldsOf = async (response: Response): Promise<Readonly<Record<string, unknown>>> => {
  const body = await boundedBody(response, largestResponseBytes)
  const fields = body && readRoundedJson(body.toString())
  return Predicate.isObject(fields) ? fields : {}
}

export class TokenCache {
  private readonly target: KafkaTarget
  private readonly login: OauthLogin
  private readonly signal: AbortSignal
  private token: Token | undefined
  private next: Promise<Token> | undefined

  constructor(target: KafkaTarget, login: OauthLogin, signal: AbortSignal) {
    this.target = target
    this.login = login
    this.signal = signal
  }

  /** While the token endpoint fails, it returns the old token until that expires. */
  async get(timeoutMillis: number): Promise<string> {
    const old = this.token
    if (old !== undefined && performance.now() < old.renewAt) return old.text
    const hasFallback = old !== undefined && performance.now() < old.expiresAt
    try {
      this.next ??= this.request(hasFallback ? timeoutMillis / 2 : timeoutMillis).finally(() => this.next = undefined)
      this.token = await this.next
      return this.token.text
    } catch (error) {
      if (old !== undefined && performance.now() < old.expiresAt) return old.text
      throw error
    }
  }

  /** Kafka has rejected this token. */
  forget(text: string): void {
    if (this.token?.text === text) this.token = undefined
  }

  /** The endpoint may have a public certificate while Kafka has a private one. */
  private async trustedCas(): Promise<string | undefined> {
    const file = this.target.tls?.ca ?? ""
    return file === "" ? undefined : [Result.getOrThrow(decodePem(await readFile(file))), ...systemCas()].join("\n")
  }

  private async request(timeoutMillis: number): Promise<Token> {
    const { clientId, clientSecret, scope, tokenUrl } = this.login
    const subject = `the token endpoint at ${new URL(tokenUrl).host}`
    const credentials = `${encodeURIComponent(clientId)}:${encodeURIComponent(await clientSecret())}`
    const trusting = fetchTrusting({ dialLimits: this.target.dialLimits, ca: await this.trustedCas() })
    const askedAt = performance.now()
    try {
      const response = await trusting.fetch(tokenUrl, {
        ...trusting.optionsFor(tokenUrl),
        method: "POST",
        redirect: "manual",
        headers: {
          accept: "application/json",
          authorization: `Basic ${Buffer.from(credentials).toString("base64")}`,
          "content-type": "application/x-www-form-urlencoded"
        },
        body: new URLSearchParams({ grant_type: "client_credentials", ...(scope === "" ? {} : { scope }) }).toString(),
        signal: AbortSignal.any([this.signal, AbortSignal.timeout(Math.ceil(timeoutMillis))])
      })
      const { access_token: text, error, expires_in: seconds } = await fieldsOf(response)
      const { status } = response
      if (status !== 200) {
        // Only the error code is shown, because a description can repeat the secret.
        const code = typeof error === "string" && /^[a-z_]{1,40}$/.test(error) ? ` (${error})` : ""
        const passes = status >= 500 || status === 408 || status === 429
        const hint = passes ? "" : `. Check the settings ${this.target.table}.oauth_*`
        throw kafkaFailed(passes ? "unavailable" : "setting", `${subject} responds with ${status}${code}${hint}`)
      }
      if (typeof text !== "string" || !/^[!-~]+$/.test(text)) {
        throw kafkaFailed("setting", `${subject} responds without a valid access_token`)
      }
      const lifeMillis = 1_000 * (Number(seconds) > 0 ? Number(seconds) : usualLifeSeconds)
      return { text, renewAt: askedAt + lifeMillis * renewalShare, expiresAt: askedAt + lifeMillis }
    } catch (error) {
      if (error instanceof KafkaFailed) throw error
      throw kafkaFailed(
        errorCode(error) === dialRefusedCode ? "setting" : "unavailable",
        `${subject}: ${requestError(error)}`
      )
    } finally {
      trusting.close()
    }
  }
}
