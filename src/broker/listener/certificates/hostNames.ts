// The names and addresses under which clients reach a server, for its certificate.
import { Result } from "effect"
import { isIP } from "node:net"
import { hostname, networkInterfaces } from "node:os"

/** A certificate is sent in each handshake, so it has to stay small. */
const maxHosts = 100

const label = "[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?"
const domainName = new RegExp(`^(?:\\*\\.)?(?:${label}\\.)*${label}$`)

/** Returns the form that certificates use, or undefined if the text is no name and no address. */
const hostOf = (text: string): string | undefined => {
  const given = text.trim().replace(/^\[(.*)\]$/, "$1")
  if (isIP(given) !== 0) return given.includes("%") ? undefined : given.toLowerCase()
  if (/[/?#:@\\%\s]/.test(given)) return undefined
  // A URL has the name in ASCII and in lower case. It also reads "10.1" as an address, which nobody means.
  const name = URL.parse(`http://${given.replace(/\.$/, "")}`)?.hostname ?? ""
  return name.length <= 253 && domainName.test(name) && isIP(name) === 0 ? name : undefined
}

/** Checks what a user has given. A failure is a message for this user. */
export const readHosts = (texts: ReadonlyArray<string>): Result.Result<ReadonlyArray<string>, string> => {
  if (texts.length === 0 || texts.length > maxHosts) {
    return Result.fail(`a certificate needs 1 to ${maxHosts} host names or addresses`)
  }
  const wrong = texts.find((text) => hostOf(text) === undefined)
  return wrong === undefined ? Result.succeed([...new Set(texts.flatMap((text) => hostOf(text) ?? []))]) : Result.fail(
    `expected a host name or an IP address without port, as in broker.example.com, got ${
      JSON.stringify(wrong.slice(0, 300))
    }`
  )
}

/** Whole sentences about names that are valid in a certificate, but that some clients refuse. */
export const hostWarnings = (hosts: ReadonlyArray<string>): ReadonlyArray<string> =>
  hosts.filter((host) => host.includes("_")).map((host) =>
    `Java refuses the host name ${host}, because it has "_". Such clients need another name or an address.`
  )

/** The names of this machine, and its addresses. Public IPv6 addresses are left out, because they change often. */
export const ownHosts = (): ReadonlyArray<string> => {
  const name = hostname()
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all)
    .filter(({ family, internal }) => family === "IPv4" && !internal).map(({ address }) => address)
  const names = name.includes(".") || name === "localhost" ? [name] : [name, `${name}.local`]
  const hosts = [...names, ...addresses.slice(0, 20), "localhost", "127.0.0.1", "::1"]
  return [...new Set(hosts.flatMap((host) => hostOf(host) ?? []))]
}
