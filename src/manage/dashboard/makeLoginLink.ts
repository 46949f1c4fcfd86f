// Makes a one-time link to the HTTP listener that a browser on this machine can reach. The broker also prints one
// at its start, without loading the API.
import { Effect } from "effect"
import { linkMinutes } from "../../access/keys/LoginLinks.ts"
import { refuse, type Refused } from "../errors.ts"
import { localUrl } from "../server/localUrl.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { LoginLink } from "./api.ts"

export const makeLoginLink = Effect.fnUntraced(
  function* (node: Parts<"currentSettings" | "httpAddresses" | "loginLinks">): Effect.fn.Return<LoginLink, Refused> {
    const { currentSettings, httpAddresses, loginLinks } = node
    const base = localUrl(httpAddresses, currentSettings.http)
    if (base === undefined) {
      const message = httpAddresses.length === 0
        ? "this node has no HTTP listener. Set http.enabled = true and http.port, or see the log for why it did not open."
        : "HTTP only listens on socket files, which browsers cannot open. Set http.address to an IP address."
      return yield* refuse(message)
    }
    const path = `/login?token=${loginLinks.makeLink()}`
    return { url: base + path, path, expires_at: Date.now() + linkMinutes * 60_000 }
  }
)
