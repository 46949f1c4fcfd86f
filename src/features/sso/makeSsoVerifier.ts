// Sets up the check of the access tokens and logout tokens of the provider.
import { Clock, Effect } from "effect"
import { readPem } from "../../access/readText.ts"
import { type KeysHost, RemoteKeys } from "../../access/tokens/RemoteKeys.ts"
import type { TokenKind } from "../../access/tokens/Token.ts"
import { TokenVerifier } from "../../access/tokens/TokenVerifier.ts"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../config/Settings.ts"

/**
 * Makes a verifier for one kind of token of the provider of `[sso]`. Sends no request. Fails with a line for the log.
 */
export const makeSsoVerifier = Effect.fnUntraced(function* (settings: Settings, kind: TokenKind, host: KeysHost) {
  const { audience, ca, clientId, issuer } = settings.sso
  const address = { issuer, dialLimits: dialLimitsOf(settings) }
  const clock = yield* Clock.Clock
  return new TokenVerifier({
    issuers: [issuer],
    audience: [kind === "access" ? audience : clientId],
    kinds: [kind],
    // A new token must work although the broker's clock is a little behind.
    leewayMillis: 30_000,
    requireExp: true,
    algorithms: [],
    keys: yield* RemoteKeys.make({ name: "sso.issuer", address, ca: yield* readPem("sso.ca", ca) }, host),
    // oxlint-disable-next-line no-restricted-properties -- The provider dates its tokens by the system clock.
    systemTime: () => clock.currentTimeMillisUnsafe()
  })
})
