// Makes the one-time links of `emqttd ctl dashboard`, and keeps the sessions of the browsers that are logged in.
// Invariant: a link works once. Links and sessions end by themselves, their number is limited, and the broker keeps
// only hashes of them. A restart ends them all.
import { createHash, randomBytes } from "node:crypto"
import type { ApiKey } from "../access/keys/ApiKey.ts"

/** A short time is enough, because people open a link at once. */
export const linkMinutes = 10
export const sessionHours = 12

/** Few people log in. At this limit the oldest entry is removed. */
const maximum = 100

const minuteMillis = 60_000

/** Keeps the hashes of secrets until they expire. */
class Secrets {
  private readonly ends = new Map<string, { readonly end: number; readonly key: ApiKey | undefined }>()
  private readonly lifeMillis: number
  private readonly now: () => number

  constructor(lifeMillis: number, now: () => number) {
    this.lifeMillis = lifeMillis
    this.now = now
  }

  make(key?: ApiKey): string {
    const secret = randomBytes(32).toString("base64url")
    if (this.ends.size >= maximum) {
      for (const oldest of this.ends.keys()) {
        this.ends.delete(oldest)
        break
      }
    }
    this.ends.set(hashOf(secret), { end: this.now() + this.lifeMillis, key })
    return secret
  }

  has(secret: string): boolean {
    const end = this.ends.get(hashOf(secret))?.end
    return end !== undefined && this.now() < end
  }

  keyOf(secret: string): ApiKey | undefined {
    return this.has(secret) ? this.ends.get(hashOf(secret))?.key : undefined
  }

  delete(secret: string): void {
    this.ends.delete(hashOf(secret))
  }
}

export const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("base64")

export class LoginLinks {
  /** Browsers send a cookie to all ports of a machine, so each broker uses its own cookie name. */
  readonly cookieName = `emqttd_${randomBytes(4).toString("hex")}`
  private readonly links: Secrets
  private readonly sessions: Secrets
  /** Sessions of keys have their own limit, so a viewer cannot displace the session of a link. */
  private readonly keySessions: Secrets

  /** `now` is a monotonic clock in ms. */
  constructor(now: () => number = () => performance.now()) {
    this.links = new Secrets(linkMinutes * minuteMillis, now)
    this.keySessions = new Secrets(sessionHours * 60 * minuteMillis, now)
    this.sessions = new Secrets(sessionHours * 60 * minuteMillis, now)
  }

  /** Returns the token of a new link. */
  makeLink(): string {
    return this.links.make()
  }

  /** Returns the secret of a new session, or undefined if the link was used before or has expired. */
  open(token: string): string | undefined {
    if (!this.links.has(token)) return undefined
    this.links.delete(token)
    return this.sessions.make()
  }

  /** Returns the secret of a new session with the rights of this key. */
  openWithKey(key: ApiKey): string {
    return this.keySessions.make(key)
  }

  /** Returns the key of a session as it was at the login. */
  keyOf(secret: string): ApiKey | undefined {
    return this.keySessions.keyOf(secret)
  }

  /** True for the session of a link. */
  hasSession(secret: string): boolean {
    return this.sessions.has(secret)
  }

  endSession(secret: string): void {
    this.sessions.delete(secret)
    this.keySessions.delete(secret)
  }
}
