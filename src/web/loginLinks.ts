// Makes the one-time links of `emqttd ctl dashboard`, and keeps the sessions of the browsers that have opened one.
// Invariant: a link works once. Links and sessions end by themselves, their number is limited, and the broker keeps
// only hashes of them. A restart ends them all.
import { createHash, randomBytes } from "node:crypto"

/** People open a link at once. */
export const linkMinutes = 10
export const sessionHours = 12

/** Administrators make the links, so few are enough. The oldest one goes first. */
const maximum = 100

const minuteMillis = 60_000

/** Secrets with an end, by their hash. */
class Secrets {
  private readonly ends = new Map<string, number>()
  private readonly lifeMillis: number
  private readonly now: () => number

  constructor(lifeMillis: number, now: () => number) {
    this.lifeMillis = lifeMillis
    this.now = now
  }

  make(): string {
    const secret = randomBytes(32).toString("base64url")
    if (this.ends.size >= maximum) {
      for (const oldest of this.ends.keys()) {
        this.ends.delete(oldest)
        break
      }
    }
    this.ends.set(hashOf(secret), this.now() + this.lifeMillis)
    return secret
  }

  has(secret: string): boolean {
    const end = this.ends.get(hashOf(secret))
    return end !== undefined && this.now() < end
  }

  delete(secret: string): void {
    this.ends.delete(hashOf(secret))
  }
}

const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("base64")

export class LoginLinks {
  /** Browsers send the cookies of all ports of a machine to each of them, so each broker has a name of its own. */
  readonly cookieName = `emqttd_${randomBytes(4).toString("hex")}`
  private readonly links: Secrets
  private readonly sessions: Secrets

  /** `now` is a monotonic clock in ms. */
  constructor(now: () => number = () => performance.now()) {
    this.links = new Secrets(linkMinutes * minuteMillis, now)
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

  hasSession(secret: string): boolean {
    return this.sessions.has(secret)
  }

  endSession(secret: string): void {
    this.sessions.delete(secret)
  }
}
