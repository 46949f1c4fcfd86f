// The invitations of a node. They are in a file, so they survive a restart with any store. The methods throw if the file
// cannot be read or written.
// Invariant: a token is marked as used on disk before the secret is sent.
import { Option, Schema } from "effect"
import { readDataFile } from "../../base/platform/dataFiles.ts"
import { membershipFile, writeMembershipFile } from "../../config/KeptMembership.ts"
import { keyOfToken, newToken } from "../links/invitation.ts"

export const maxOpenInvitations = 32
/** Used and expired invitations stay, so that a refusal can name the reason. */
const maxClosed = 64
/** Without a store, the broker's clock starts at the system time. A larger step back ends an invitation. */
const stepBackMillis = 60_000

const Invitation = Schema.Struct({
  key: Schema.String,
  /** Both times are on the broker's clock. */
  from: Schema.Finite,
  until: Schema.Finite,
  used: Schema.optional(Schema.Struct({ node: Schema.String, claim: Schema.String }))
})
type Invitation = typeof Invitation.Type

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(Schema.Array(Invitation)))

export class Invitations {
  private readonly dataDir: string
  private readonly now: () => number

  constructor(dataDir: string, now: () => number) {
    this.dataDir = dataDir
    this.now = now
  }

  get keys(): ReadonlyArray<string> {
    return this.read().map(({ key }) => key)
  }

  /** Returns the token, or undefined if too many invitations are open. */
  add(lifetimeMillis: number): string | undefined {
    const all = this.read()
    const open = all.filter((one) => one.used === undefined && !this.hasExpired(one))
    if (open.length >= maxOpenInvitations) return undefined
    const closed = all.filter((one) => !open.includes(one)).slice(-maxClosed)
    const token = newToken()
    this.write([...closed, ...open, { key: keyOfToken(token), from: this.now(), until: this.now() + lifetimeMillis }])
    return token
  }

  /** The node that has used a token may repeat its claim, because it may have failed to store the secret. */
  whyInvalid(key: string, claim: string): string | undefined {
    const found = this.read().find((one) => one.key === key)
    if (found?.used !== undefined && found.used.claim !== claim) {
      return `the token was already used by ${found.used.node}`
    }
    return found === undefined || this.hasExpired(found) ? "the token has expired" : undefined
  }

  use(key: string, node: string, claim: string): void {
    this.write(this.read().map((one) => one.key === key ? { ...one, used: { node, claim } } : one))
  }

  private hasExpired({ from, until }: Invitation): boolean {
    return this.now() >= until || this.now() < from - stepBackMillis
  }

  private read(): ReadonlyArray<Invitation> {
    const text = readDataFile(membershipFile(this.dataDir, "invitations.json")) ?? "[]"
    // An error of the schema could quote a key.
    return Option.getOrThrowWith(decode(text), () => new Error("invitations.json is damaged: delete it"))
  }

  private write(all: ReadonlyArray<Invitation>): void {
    writeMembershipFile(this.dataDir, "invitations.json", JSON.stringify(all))
  }
}
