// The site behind the HTTP listeners. Its code is loaded at the first request, so a broker without requests spends no
// memory on it.
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import type { LoginLinks } from "../../access/keys/LoginLinks.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { HttpHandler } from "../../http/HttpServer.ts"
import { loadDefinition, loadStage } from "../../manage/server/lazyApi.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { KnownPrincipals } from "../../web/KnownPrincipals.ts"
import { LoginTokens } from "../../web/LoginTokens.ts"
import type { HttpSite } from "./openHttpListener.ts"

export interface LazySiteParts {
  readonly services: ConnectionServices
  readonly keys: ApiKeys
  readonly node: ManagedNode
  readonly loginLinks: LoginLinks
  /** Returns the settings in force. */
  readonly settings: () => Settings
}

export const lazySite = ({ services, ...parts }: LazySiteParts): HttpSite => {
  const tokens = new LoginTokens(parts.keys)
  const known = new KnownPrincipals({ ...parts, tokens })
  const load = async () => {
    await loadDefinition()
    const { site } = await loadStage(() => import("../../web/site.ts"))
    return site({ ...services, ...parts, known, tokens })
  }
  let loaded: Promise<HttpHandler> | undefined
  return {
    handler: async (request, remote) => (await (loaded ??= load()))(request, remote),
    recognize: (head, address) => known.recognize(head, address)
  }
}
