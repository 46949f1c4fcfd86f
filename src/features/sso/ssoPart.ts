// Responds to the paths below /sso. They need no credentials, because they lead to a login or come from the provider.
import { type Handler, routes } from "../../manage/web/routes.ts"
import type { SitePart, SiteServices } from "../../manage/web/SiteRequest.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import { beginLogin, callbackPage, finishLogin } from "./codeFlow.ts"

export const ssoPart = (site: SiteServices): SitePart => {
  const flow = { ...site, waiting: new Tally<string>() }
  const loadLogout = async () => (await import("./backChannelLogout.ts")).backChannelLogout(site)
  let logOut: Promise<Handler> | undefined
  const paths = new Map<string, Readonly<Record<string, Handler>>>([
    ["/sso/login", { POST: (asked) => beginLogin(flow, asked) }],
    ["/sso/callback", { GET: callbackPage }],
    // The cookie counts below the parent of the path that sets it.
    ["/sso", { POST: (asked) => finishLogin(flow, asked) }],
    ["/sso/logout", { POST: async (asked) => (await (logOut ??= loadLogout()))(asked) }]
  ])
  return routes((path) => paths.get(path))
}
