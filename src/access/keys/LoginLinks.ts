// Makes the one-time links of `emqttd ctl dashboard`, and keeps the sessions of the browsers that are logged in.
// Invariant: a link works once. Links and sessions end by themselves, their number is limited, and the broker keeps
// only hashes of them. A restart ends them all.
import { Buffer } from "node:buffer"
import { createHash, randomBytes } from "node:crypto"
import type { ApiKey } from "./ApiKey.ts"
import type { ApiKeys } from "./ApiKeys.ts"

/** A short time is enough, because people open a link at once. */
export const linkMinutes = 10
export const sessionHours = 12

/** Few people log in. At this limit the key with the most entries loses its oldest one. */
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
    if (this.ends.size >= maximum) this.makeRoom(key)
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

  private makeRoom(newcomer: ApiKey | undefined): void {
    for (const [hash, { end }] of this.ends) if (this.now() >= end) this.ends.delete(hash)
    if (this.ends.size < maximum) return
    const counts = new Map([[newcomer?.name, 1]])
    for (const { key } of this.ends.values()) counts.set(key?.name, (counts.get(key?.name) ?? 0) + 1)
    const most = Math.max(...counts.values())
    const [oldest = ""] = [...this.ends].find(([, { key }]) => counts.get(key?.name) === most) ?? []
    this.ends.delete(oldest)
  }
}

export const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("base64")

export class LoginLinks {
  /** Browsers send a cookie to all ports of a machine, so each broker uses its own cookie name. */
  readonly cookieName = `emqttd_${randomBytes(4).toString("hex")}`
  private readonly links: Secrets
  private readonly sessions: Secrets
  /** The keys of each role have their own limit, so viewers cannot displace the session of an administrator. */
  private readonly administratorSessions: Secrets
  private readonly viewerSessions: Secrets

  /** `now` is a monotonic clock in ms. */
  constructor(now: () => number = () => performance.now()) {
    this.links = new Secrets(linkMinutes * minuteMillis, now)
    this.administratorSessions = new Secrets(sessionHours * 60 * minuteMillis, now)
    this.viewerSessions = new Secrets(sessionHours * 60 * minuteMillis, now)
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
    return (key.role === "administrator" ? this.administratorSessions : this.viewerSessions).make(key)
  }

  /** Returns the key of a session. A session ends when its key is removed, replaced or expired. */
  validKeyOf(secret: string, keys: Pick<ApiKeys, "find">): ApiKey | undefined {
    const used = this.administratorSessions.keyOf(secret) ?? this.viewerSessions.keyOf(secret)
    const key = used && keys.find(used.name)
    if (used === undefined || key === undefined || Buffer.compare(key.secretHash, used.secretHash) !== 0) {
      return undefined
    }
    return key.expiresAt === null || Date.now() < key.expiresAt ? key : undefined
  }

  /** True for the session of a link. */
  hasSession(secret: string): boolean {
    return this.sessions.has(secret)
  }

  endSession(secret: string): void {
    this.sessions.delete(secret)
    this.administratorSessions.delete(secret)
    this.viewerSessions.delete(secret)
  }
}
