// Recognises principals at once, by the head of a request. A known principal has its own share of each limit, and wrong
// passwords of others at its address do not pause it. Being known gives no rights: identifyPrincipal.ts decides these.
// Recognition is no way to try passwords. A secret that can be guessed counts only until there were too many wrong ones
// for its name from that address.
import { Buffer } from "node:buffer"
import { createHmac, randomBytes } from "node:crypto"
import { type Logins, principalNameOf } from "../../access/accounts/Logins.ts"
import { FailureGuard } from "../../access/authentication/FailureGuard.ts"
import type { ApiKey } from "../../access/keys/ApiKey.ts"
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import { networkKey } from "../../base/platform/addresses.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import type { HttpRequest } from "../../broker/http/parseRequest.ts"
import { type LimitedPrincipal, shareOf } from "../../broker/http/principalLimits.ts"
import type { Settings } from "../../config/Settings.ts"
import { parseOwner, tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import { loginsInCookies } from "./loginCookie.ts"
import type { LoginTokens } from "./LoginTokens.ts"

export interface KnownPrincipalsParts {
  readonly keys: ApiKeys
  readonly tokens: LoginTokens
  readonly logins: Logins
  /** Returns the settings in force. */
  readonly settings: () => Settings
}

/** At this limit the user that has not called for the longest time becomes a stranger again. */
const maxUsers = 10_000

const holderOf = (key: ApiKey | undefined): LimitedPrincipal | undefined =>
  key && shareOf({ ...key, name: `key ${key.name}` })

const tenantOf = ({ name }: LimitedPrincipal) => tenantOfOwner(parseOwner(name))

export class KnownPrincipals {
  private readonly parts: KnownPrincipalsParts
  private readonly secret = randomBytes(32)
  /** MQTT users whose password was right, by `userKeyOf`. */
  private readonly users = new BoundedMap<string, { readonly proof: string; readonly holder: LimitedPrincipal }>(
    maxUsers,
    (_, { holder }) => tenantOf(holder)
  )
  /** The holders of the provider's access tokens that were valid at their last request, by a digest of the token. */
  private readonly bearers = new BoundedMap<string, LimitedPrincipal>(maxUsers, (_, holder) => tenantOf(holder))
  /** Counts the wrong secrets for one name from one network, in its table of client ids. */
  private readonly guesses: FailureGuard

  constructor(parts: KnownPrincipalsParts) {
    this.parts = parts
    this.guesses = new FailureGuard(parts.settings().authentication)
  }

  /** Returns undefined for a stranger. */
  recognize({ header }: Pick<HttpRequest, "header">, address: string): LimitedPrincipal | undefined {
    const { logins, tokens } = this.parts
    const authorization = header("authorization")
    if (authorization === undefined) {
      const [login] = loginsInCookies(logins, header)
      return login && shareOf({ ...login.holder, name: principalNameOf(login.holder) })
    }
    const token = bearerToken(authorization)
    if (token !== undefined) return holderOf(tokens.find(token, Date.now())) ?? this.bearers.get(this.digest(token))
    const credentials = basicCredentials(authorization)
    return credentials && this.withSecret(credentials, address)
  }

  /** Returns the principal if the secret is that of its key, or the password that was right before at this address. */
  withSecret(credentials: NameAndSecret, address: string): LimitedPrincipal | undefined {
    const { keys, settings } = this.parts
    const key = keys.check(credentials.name, credentials.secret, Date.now())
    if (key !== undefined && key.isGuessable !== true) return holderOf(key)
    const userKey = this.userKeyOf(credentials, address)
    const named = keys.find(credentials.name)
    const user = named === undefined ? this.users.get(userKey) : undefined
    if (named?.isGuessable !== true && user === undefined) return undefined
    const limits = settings().authentication
    this.guesses.change({ ...limits, failuresPerAddress: 0, failuresPerClientId: limits.failuresPerAddress })
    const [guesser, now] = [{ address, clientId: userKey }, performance.now()]
    if (this.guesses.pauseOf(guesser, now) !== undefined) return undefined
    if (key !== undefined) return holderOf(key)
    const proof = this.digest(credentials.secret)
    if (user?.proof === proof) return user.holder
    this.guesses.failed(guesser, proof, now)
    return undefined
  }

  /** Called when the password of an MQTT user was right. */
  remember(credentials: NameAndSecret, address: string, user: LimitedPrincipal): void {
    const userKey = this.userKeyOf(credentials, address)
    this.users.set(userKey, { proof: this.digest(credentials.secret), holder: shareOf(user) })
  }

  /** Called when a password that was right before has become wrong. */
  forget(credentials: NameAndSecret, address: string): void {
    this.users.delete(this.userKeyOf(credentials, address))
  }

  /** Called after each check of an access token. `holder` is undefined if the token was refused. */
  noteToken(token: string, holder: LimitedPrincipal | undefined): void {
    if (holder === undefined) this.bearers.delete(this.digest(token))
    else this.bearers.set(this.digest(token), shareOf(holder))
  }

  /** A digest keeps the entries small, however long the names are. */
  private userKeyOf({ name }: NameAndSecret, address: string): string {
    return this.digest(`${networkKey(address)} ${name}`)
  }

  private digest(text: string): string {
    return createHmac("sha256", this.secret).update(text).digest("base64")
  }
}

interface NameAndSecret {
  readonly name: string
  readonly secret: string
}

/** This function and the next one read the header Authorization. */
export const bearerToken = (header: string): string | undefined => /^bearer +(\S+) *$/i.exec(header)?.[1]

export const basicCredentials = (header: string): NameAndSecret | undefined => {
  const encoded = /^basic +([\w+/-]+=*) *$/i.exec(header)?.[1]
  if (encoded === undefined) return undefined
  const text = Buffer.from(encoded, "base64").toString()
  const colon = text.indexOf(":")
  return colon < 1 ? undefined : { name: text.slice(0, colon), secret: text.slice(colon + 1) }
}
