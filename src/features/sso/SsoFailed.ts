// A step of single sign-on that has failed. The message has no token and no secret.
import type { KeptTokens } from "./PersonLogins.ts"

export class SsoFailed extends Error {
  /** "refused": this login is not valid. "broken": the provider or the set-up fails, so nobody can log in. */
  readonly kind: "refused" | "broken"
  /** The tokens that the provider has issued before it failed. The former refresh token may be used up. */
  readonly tokens: KeptTokens | undefined

  constructor(kind: SsoFailed["kind"], message: string, tokens?: KeptTokens) {
    super(message)
    this.kind = kind
    this.tokens = tokens
  }
}
