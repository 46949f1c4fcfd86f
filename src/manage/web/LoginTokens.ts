// Makes tokens for programs that log in with an API key and then send `Authorization: Bearer`. A token contains the
// name of the key and its expiry, with a signature, so the broker keeps no list of tokens.
// A token is valid only as long as its key. It becomes invalid if the key is removed, replaced or expired. After a
// restart of the broker no former token is valid.
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto"
import type { ApiKey } from "../../access/keys/ApiKey.ts"
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"

const lifeMillis = 60 * 60 * 1_000

/** A JWT has three parts. */
export const isLoginToken = (token: string): boolean => /^[\w-]+\.[\w-]{43}$/.test(token)

export class LoginTokens {
  private readonly secret = randomBytes(32)
  private readonly keys: Pick<ApiKeys, "find">

  constructor(keys: Pick<ApiKeys, "find">) {
    this.keys = keys
  }

  /** Times are in ms since 1970. */
  make(key: ApiKey, now: number): string {
    const content = `${now + lifeMillis}.${key.name}`
    return `${Buffer.from(content).toString("base64url")}.${this.sign(content, key).toString("base64url")}`
  }

  /** Returns the key of a valid token. */
  find(token: string, now: number): ApiKey | undefined {
    const [encoded = "", signature = ""] = token.split(".")
    const content = Buffer.from(encoded, "base64url").toString()
    const key = this.keys.find(content.slice(content.indexOf(".") + 1))
    if (key === undefined || (key.expiresAt !== null && now >= key.expiresAt)) return undefined
    const sent = Buffer.from(signature, "base64url")
    const right = this.sign(content, key)
    if (sent.length !== right.length || !timingSafeEqual(sent, right)) return undefined
    return now < Number.parseInt(content) ? key : undefined
  }

  private sign(content: string, { secretHash }: ApiKey): Buffer {
    return createHmac("sha256", this.secret).update(secretHash).update(content).digest()
  }
}
