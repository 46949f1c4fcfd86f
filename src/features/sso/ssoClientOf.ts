// Keeps the client for the settings in force. The first use loads its code, and reads the discovery document.
// Strangers can begin a login, so they share one discovery, and a failed one is not repeated at once.
import { ssoFailing } from "../../access/alerts.ts"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { KeptTokens } from "./PersonLogins.ts"
import type { SsoClient } from "./SsoClient.ts"
import { SsoFailed } from "./SsoFailed.ts"
import type { Sso } from "./SsoService.ts"

const keptMillis = 10 * 60_000
const backOffMillis = 2_000

interface Discovery {
  readonly settings: Settings
  readonly client: Promise<SsoClient | SsoFailed>
  until: number
}

export const reportFailure = ({ counters, log }: Parts<"counters" | "log">, { message }: SsoFailed): void => {
  counters.sso_failures_total++
  log.warning("single sign-on fails", { reason: message }, ssoFailing)
}

const discover = async (settings: Settings, former: SsoClient | undefined): Promise<SsoClient | SsoFailed> => {
  const { discoverProvider } = await import("./SsoClient.ts")
  return discoverProvider(settings.sso, dialLimitsOf(settings), former)
}

const isSameClient = (one: Settings["sso"] | undefined, other: Settings["sso"]): boolean =>
  one?.issuer === other.issuer && one.clientId === other.clientId

export const ssoClientOf = (node: Parts<"counters" | "currentSettings" | "log" | "scheduler">): Sso["client"] => {
  let kept: Discovery | undefined
  let former: SsoClient | undefined
  return () => {
    const [settings, { clock }] = [node.currentSettings, node.scheduler]
    if (kept?.settings === settings && clock.now() < kept.until) return kept.client
    if (!isSameClient(kept?.settings.sso, settings.sso)) former = undefined
    const client = discover(settings, former).then((found) => {
      if (found instanceof SsoFailed) {
        reportFailure(node, found)
        discovery.until = clock.now() + backOffMillis
      } else former = found
      return found
    })
    const discovery: Discovery = kept = { settings, client, until: clock.now() + keptMillis }
    return client
  }
}

/** Revokes the refresh token without waiting. Returns the URL at which the browser logs out of the provider. */
export const logOutAtProvider = async (
  node: Parts<"counters" | "log">,
  sso: Sso,
  tokens: KeptTokens
): Promise<string | undefined> => {
  const client = await sso.client()
  if (client instanceof SsoFailed) return undefined
  void client.revoke(tokens).then((failure) => failure && reportFailure(node, failure))
  return client.logoutUrl(tokens)
}
