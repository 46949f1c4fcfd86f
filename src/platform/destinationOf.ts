// Says where an address of the settings leads: to a host and port, or to a Unix socket. Pure.
import { dialAddress } from "./dialAddress.ts"
import type { Destination } from "./limitedTo.ts"

const usualPorts: ReadonlyMap<string, number> = new Map([
  ["http:", 80],
  ["https:", 443],
  ["postgres:", 5432],
  ["postgresql:", 5432],
  ["mysql:", 3306],
  ["mariadb:", 3306],
  ["redis:", 6379],
  ["rediss:", 6379],
  ["ldap:", 389],
  ["ldaps:", 636]
])

const decoded = (text: string): string => new URLSearchParams(`a=${text}`).get("a") ?? text

/** PostgreSQL also takes host and port from the query, where the last one counts. A directory there has its socket. */
const postgresDestination = ({ searchParams }: URL, inAuthority: { host: string; port: number }): Destination => {
  const host = searchParams.getAll("host").at(-1) ?? decoded(inAuthority.host)
  const port = Number(searchParams.getAll("port").at(-1) ?? inAuthority.port)
  return host.startsWith("/") ? { path: `${host}/.s.PGSQL.${port}` } : { host: host || "localhost", port }
}

/** Returns undefined if the text is no address. */
export const destinationOf = (address: string): Destination | undefined => {
  const peer = dialAddress(address)
  if (typeof peer !== "string") return { host: peer.host, port: peer.port }
  const url = URL.parse(address)
  if (url === null) return undefined
  if (url.protocol === "ldapi:") return { path: decoded(url.host) }
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1") || "localhost"
  const port = url.port === "" ? usualPorts.get(url.protocol) : Number(url.port)
  if (port === undefined) return undefined
  if (url.protocol.startsWith("postgres")) return postgresDestination(url, { host, port })
  const path = /^(?:mysql|mariadb|rediss?):/.test(url.protocol) ? url.searchParams.get("socket") : null
  return path === null ? { host, port } : { path }
}
