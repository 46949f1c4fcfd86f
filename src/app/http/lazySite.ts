// The site behind the HTTP listeners. Its code is loaded at the first request, so a broker without requests spends no
// memory on it.
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import type { AdminNode } from "../../admin/AdminNode.ts"
import { inOwnRound, loadApi } from "../../admin/loadApi.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { HttpHandler } from "../../http/HttpServer.ts"
import type { LoginLinks } from "../../web/loginLinks.ts"

export interface LazySiteParts {
  readonly services: ConnectionServices
  readonly keys: ApiKeys
  readonly node: AdminNode
  readonly loginLinks: LoginLinks
  /** Returns the settings in force. */
  readonly settings: () => Settings
}

export const lazySite = ({ services, ...parts }: LazySiteParts): HttpHandler => {
  let loaded: Promise<HttpHandler> | undefined
  return async (request, peer) => {
    loaded ??= loadApi().then(() => inOwnRound(() => import("../../web/site.ts"))).then(({ site }) =>
      site({ ...services, ...parts })
    )
    return (await loaded)(request, peer)
  }
}
