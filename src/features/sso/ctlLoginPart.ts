// Tells `emqttd ctl login` where to log in. It needs no credentials, because these values are no secrets.
import { errorResponse } from "../../manage/web/responses.ts"
import type { SitePart, SiteServices } from "../../manage/web/SiteRequest.ts"

export const ctlLoginPart = ({ settings }: SiteServices): SitePart => ({ request, url }) => {
  if (url.pathname !== "/ctl/login" || request.method !== "GET") return undefined
  const { audience, ctlClientId, issuer, scopes } = settings().sso
  return Promise.resolve(
    issuer === "" || ctlClientId === ""
      ? errorResponse(404, "NotFound", "ctl login needs the settings sso.issuer and sso.ctl_client_id.")
      : Response.json({ issuer, client_id: ctlClientId, audience, scopes }, {
        headers: { "cache-control": "no-store" }
      })
  )
}
