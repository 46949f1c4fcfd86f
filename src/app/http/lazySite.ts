// The site behind the HTTP listeners. Its code is loaded at the first request, so a broker without requests spends no
// memory on it.
import type { HttpHandler } from "../../http/HttpServer.ts"
import { loadDefinition, loadStage } from "../../manage/server/lazyApi.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { KnownPrincipals } from "../../web/KnownPrincipals.ts"
import { LoginTokens } from "../../web/LoginTokens.ts"
import type { HttpSite } from "./openHttpListener.ts"

export const lazySite = (node: ManagedNode): HttpSite => {
  const { builtIn: { keys }, loginLinks, services } = node
  const parts = { node, keys, loginLinks, settings: () => node.currentSettings }
  const tokens = new LoginTokens(keys)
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
