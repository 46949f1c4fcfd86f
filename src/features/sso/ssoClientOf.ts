// Keeps the client for the settings in force. The first use loads its code, and reads the discovery document.
// Strangers can begin a login, so they share one discovery, and a failed one is not repeated at once.
import type { KeptTokens } from "./PersonLogins.ts"
import type { SsoClient } from "./SsoClient.ts"
import { SsoFailed } from "./SsoFailed.ts"
import { ssoFailing } from "../../access/alerts.ts"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../config/Settings.ts"
import { type ManagedNode, oncePerNode } from "../../manage/server/ManagedNode.ts"

const keptMillis = 10 * 60_000
const backOffMillis = 2_000

interface Discovery {
  readonly settings: Settings
  readonly client: Promise<SsoClient | SsoFailed>
  until: number
}

const keptOn = oncePerNode((): { discovery?: Discovery } => ({}))

export const reportFailure = ({ services: { counters, log } }: ManagedNode, { message }: SsoFailed): void => {
  counters.sso_failures_total++
  log.warning("single sign-on fails", { reason: message }, ssoFailing)
}

const discover = async (settings: Settings): Promise<SsoClient | SsoFailed> => {
  const { discoverProvider } = await import("./SsoClient.ts")
  return discoverProvider(settings.sso, dialLimitsOf(settings))
}

/** It has reported the failure that it returns. */
export const ssoClientOf = (node: ManagedNode): Promise<SsoClient | SsoFailed> => {
  const [kept, settings, { clock }] = [keptOn(node), node.currentSettings, node.services.scheduler]
  if (kept.discovery?.settings === settings && clock.now() < kept.discovery.until) return kept.discovery.client
  const client = discover(settings).then((found) => {
    if (found instanceof SsoFailed) {
      reportFailure(node, found)
      discovery.until = clock.now() + backOffMillis
    }
    return found
  })
  const discovery: Discovery = kept.discovery = { settings, client, until: clock.now() + keptMillis }
  return client
}

/** Revokes the refresh token without waiting. Returns the URL at which the browser logs out of the provider. */
export const logOutAtProvider = async (node: ManagedNode, tokens: KeptTokens): Promise<string | undefined> => {
  const client = await ssoClientOf(node)
  if (client instanceof SsoFailed) return undefined
  void client.revoke(tokens).then((failure) => failure && reportFailure(node, failure))
  return client.logoutUrl(tokens)
}
