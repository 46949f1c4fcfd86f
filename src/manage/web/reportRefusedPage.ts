// Logs why a request of a web page was refused. Any site can cause such a line, so all with one reason count as repeats.
import { strangersCauseIt } from "../../metrics/generalAlerts.ts"
import type { SiteRequest, SiteServices } from "./SiteRequest.ts"

export const reportRefusedPage = (
  { counters, log }: Pick<SiteServices, "counters" | "log">,
  { remote, request: { headers } }: Pick<SiteRequest, "remote" | "request">,
  reason: string
): void => {
  counters.http_requests_refused_total++
  const fields = {
    reason,
    host: headers.get("host") ?? "",
    origin: headers.get("origin") ?? undefined,
    peer: remote.address
  }
  log.about(reason, "warning", "request of a web page refused", fields, strangersCauseIt)
}
