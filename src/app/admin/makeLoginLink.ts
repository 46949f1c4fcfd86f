// Makes a one-time link to the HTTP listener that a browser on this machine can reach.
import { Effect } from "effect"
import type { LoginLink } from "../../admin/dashboardApi.ts"
import { Refused } from "../../manage/faults.ts"
import type { Settings } from "../../config/Settings.ts"
import { linkMinutes, type LoginLinks } from "../../web/loginLinks.ts"
import type { HttpAddress } from "../http/HttpListeners.ts"
import { localUrl } from "../http/localUrl.ts"

export interface LinkedBroker {
  readonly httpAddresses: ReadonlyArray<HttpAddress>
  readonly loginLinks: LoginLinks
}

export const makeLoginLink = (
  { httpAddresses, loginLinks }: LinkedBroker,
  http: () => Settings["http"]
): Effect.Effect<LoginLink, Refused> =>
  Effect.suspend(() => {
    const base = localUrl(httpAddresses, http())
    if (base === undefined) {
      const message = httpAddresses.length === 0
        ? "this node has no HTTP listener. Set http.enabled = true and http.port, or see the log for why it did not open."
        : "HTTP only listens on socket files, which browsers cannot open. Set http.address to an IP address."
      return new Refused({ message })
    }
    const path = `/login?token=${loginLinks.makeLink()}`
    return Effect.succeed({ url: base + path, path, expires_at: Date.now() + linkMinutes * 60_000 })
  })
