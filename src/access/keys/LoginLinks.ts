// Makes the one-time links of `emqttd ctl dashboard`.
// Invariant: a link works once. Links end by themselves, their number is limited, and the broker keeps only hashes of
// them. A restart ends them all.
import { createHash } from "node:crypto"
import { evictOldest } from "../../base/std/collections.ts"
import { makeSecret } from "./ApiKey.ts"

/** A short time is enough, because people open a link at once. */
export const linkMinutes = 10

/** Few people log in. At this limit the oldest link ends. */
const maxLinks = 100

export const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("base64")

export class LoginLinks {
  /** The end of each link, by its hash. */
  private readonly ends = new Map<string, number>()
  private readonly now: () => number

  /** `now` is a monotonic clock in ms. */
  constructor(now: () => number = () => performance.now()) {
    this.now = now
  }

  /** Returns the token of a new link. */
  makeLink(): string {
    const token = makeSecret()
    evictOldest(this.ends, maxLinks - 1)
    this.ends.set(hashOf(token), this.now() + linkMinutes * 60_000)
    return token
  }

  /** Returns false if the link was used before or has expired. */
  use(token: string): boolean {
    const end = this.ends.get(hashOf(token)) ?? -Infinity
    this.ends.delete(hashOf(token))
    return this.now() < end
  }
}
