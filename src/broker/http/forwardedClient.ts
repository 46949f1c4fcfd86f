// Reads the headers in which a proxy names its client. Pure.
import { isIP } from "node:net"
import { isLoopback } from "../../base/platform/addresses.ts"
import { listOf } from "../../base/platform/httpHead.ts"
import type { HttpRequest } from "./parseRequest.ts"

/**
 * Returns the address in `192.0.2.1`, `192.0.2.1:4711`, `2001:db8::1` or `[2001:db8::1]:4711`. Undefined if there is
 * none.
 */
const addressOf = (text: string): string | undefined => {
  const address = /^\[([^\]]*)\](?::\d+)?$/.exec(text)?.[1] ?? /^(\d+\.\d+\.\d+\.\d+):\d+$/.exec(text)?.[1] ?? text
  return isIP(address) === 0 ? undefined : address
}

/** The last address of X-Forwarded-For comes from the proxy next to us. A client can write the addresses before it. */
export const forwardedFor = (request: HttpRequest): string | undefined =>
  addressOf(listOf(request.header("x-forwarded-for")).at(-1) ?? "")

/** The `for=` parts of the header of RFC 7239. */
const forwardedParts = (value: string | undefined): ReadonlyArray<string> =>
  listOf(value?.replaceAll(";", ","))
    .filter((pair) => /^for=/i.test(pair)).map((pair) => pair.slice("for=".length).replaceAll(`"`, ""))

/**
 * True if a proxy names a client that is not on this machine. Untrusted headers are enough for this, because a client
 * can only lose rights by them. A name that is not an address, such as `unknown`, counts as remote.
 */
export const comesFromElsewhere = (request: Pick<HttpRequest, "header">): boolean =>
  [
    ...listOf(request.header("x-forwarded-for")),
    ...listOf(request.header("x-real-ip")),
    ...forwardedParts(request.header("forwarded"))
  ].some((text) => !isLoopback(addressOf(text) ?? ""))
