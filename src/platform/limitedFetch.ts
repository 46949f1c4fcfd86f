// A `fetch` for addresses that came over the network. The runtime's own `fetch` resolves the name where nobody can
// check the result, so this one uses node:http and node:https.
// Invariants: each connection passes `limitedTo`. It follows no redirect, and it uses no proxy, because a proxy would
// choose the address.
import type { DialLimits } from "../config/sections/outbound.ts"
import { destinationOf } from "./destinationOf.ts"
import type { OwnCertificate, Trusting } from "./fetchTrusting.ts"
import { DialRefused, limitedTo } from "./limitedTo.ts"
import { nodeFetch } from "./nodeFetch.ts"

/** The arguments are those of `fetchTrusting`. */
export const limitedFetch = (
  limits: DialLimits,
  pem: string | undefined,
  own?: OwnCertificate,
  verify = true
): Trusting => {
  const dialOptions = (url: URL) => {
    const destination = destinationOf(url.href)
    const limited = destination === undefined ? new DialRefused("no address") : limitedTo(limits, destination)
    if (limited instanceof DialRefused) throw limited
    return limited
  }
  return nodeFetch({ pem, own, verify, dialOptions })
}
