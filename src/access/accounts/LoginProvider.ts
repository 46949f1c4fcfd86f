// The running part of a feature that logs people in through an identity provider. A node without one accepts no cookie
// and no token of such a person.
import type { TenantKey } from "../../config/tenantNames.ts"
import type { AccountRole } from "./accountRoles.ts"

/** Somebody who has logged in through the provider. */
export interface PersonHolder {
  readonly by: "person"
  readonly name: string
  readonly role: AccountRole
  readonly tenant?: TenantKey | undefined
}

export type TokenCheck =
  /** `tenant` is a name. */
  | { readonly _tag: "Person"; readonly name: string; readonly role: AccountRole; readonly tenant?: string }
  /** "Unavailable": the broker has no keys to check a token with. */
  | { readonly _tag: "Invalid" | "NoRole" | "Unavailable"; readonly reason: string }

export type CheckAccessToken = (token: string) => Promise<TokenCheck>

/** Each `secret` is the value of a cookie. */
export interface LoginProvider {
  /** Returns undefined if there is no such login, or if it does not count now. */
  holderOf(secret: string): PersonHolder | undefined
  end(secret: string): void
  /** Confirms or ends the logins of a request, before its credentials are checked. */
  recheck(request: Request): Promise<void>
  /**
   * Call it before `end`, and its result afterwards. That gives the URL at which the browser logs out of the provider.
   */
  prepareLogout(secret: string): (() => Promise<string | undefined>) | undefined
  /** Returns the check in force, or undefined if the API accepts no tokens of the provider. */
  accessTokens(): CheckAccessToken | undefined
}
