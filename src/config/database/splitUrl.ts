// Splits the URL of a database into its parts, and finds its servers. `URL` cannot do that, because PostgreSQL allows
// several hosts, and a user without a host. Pure.
// An error quotes no part of the URL.
import { Record, Result } from "effect"
import type { Server } from "../../base/platform/outbound/Database.ts"

export type DatabaseKind = "postgres" | "mysql" | "redis" | "ldap" | "influx"

export interface UrlParts {
  readonly scheme: string
  readonly user: string
  readonly password: string
  readonly servers: ReadonlyArray<Server>
  readonly path: string
  /** If a name is repeated, its last value counts. */
  readonly parameters: ReadonlyMap<string, string>
  readonly fragment: string
}

const kinds = {
  postgres: { schemes: /^postgres(?:ql)?$/, port: 5432, example: "postgres://user@host:5432/database" },
  mysql: {
    schemes: /^(?:mysql2?|mariadb|tcp)(?:\+(?!ssl|tls)\w+)?$/,
    port: 3306,
    example: "mysql://user@host/database"
  },
  redis: { schemes: /^(?:rediss?|valkeys?|tcp)$/, port: 6379, example: "redis://host:6379/0" },
  ldap: { schemes: /^ldap[si]?$/, port: 389, example: "ldap://host:389" },
  influx: { schemes: /^https?$/, port: 80, example: "https://host:8086/api/v2/write?org=o&bucket=b" }
}
const tlsPorts: ReadonlyMap<string, number> = new Map([["ldaps", 636], ["https", 443]])

const form = /^([^:/]+):\/\/(?:([^:/?#]*)(?::([^/?#]*))?@)?([^/?#]*)\/?([^?#]*)\??([^#]*)(.*)$/s

export const splitUrl = (kind: DatabaseKind, url: string): Result.Result<UrlParts, string> => {
  const [, written = "", user = "", password = "", hosts = "", path = "", query = "", fragment = ""] =
    form.exec(url.trim().replace(/[\t\r\n]/g, "")) ?? []
  const scheme = written.toLowerCase()
  const expected = `expected ${kinds[kind].example}`
  if (!kinds[kind].schemes.test(scheme)) return Result.fail(expected)
  const parameters = new Map(new URLSearchParams(query))
  const parts = Result.try(() => ({
    scheme,
    user: decodeURIComponent(user),
    password: decodeURIComponent(password),
    servers: serversOf(kind, scheme, hosts, parameters),
    path: decodeURIComponent(path),
    parameters,
    fragment
  }))
  // In "user:p@ss/word@host", a part of the password would be the host, and appear in errors.
  const isUnclear = password !== "" && path.includes("@")
  if (Result.isSuccess(parts) && parts.success.servers.length > 0 && !isUnclear) return Result.succeed(parts.success)
  return Result.fail(
    `${expected}. Check the hosts and their ports. In a name or a password, write % / ? # @ as %25 %2F %3F %23 %40`
  )
}

/** The servers of a URL, for the database that its scheme names. */
export const serversIn = (url: string): ReadonlyArray<Server> =>
  Record.keys(kinds).map((kind) => splitUrl(kind, url)).find(Result.isSuccess)?.success.servers ?? []

/** Returns no server if one of them is invalid. */
const serversOf = (
  kind: DatabaseKind,
  scheme: string,
  written: string,
  parameters: UrlParts["parameters"]
): ReadonlyArray<Server> => {
  if (scheme === "ldapi") return [{ path: decodeURIComponent(written) }]
  const socket = kind === "mysql" || kind === "redis" ? parameters.get("socket") : undefined
  if (socket !== undefined) return [{ path: socket }]
  const isPostgres = kind === "postgres"
  const list = (name: string) => isPostgres ? parameters.get(name)?.split(",") : undefined
  const pairs = written.split(",").map((one) => /^(?:\[(.*)\]|([^:]*)):?(.*)$/s.exec(one) ?? [])
  const hosts = list("host") ?? pairs.map(([, ipv6, name = ""]) => decodeURIComponent(ipv6 ?? name))
  const ports = (list("port") ?? pairs.map(([, , , port = ""]) => port))
    .map((port) => port === "" ? tlsPorts.get(scheme) ?? kinds[kind].port : Number(port))
  const addresses = list("hostaddr") ?? hosts.map(() => "")
  const isValid = ports.every((port) => Number.isInteger(port) && port >= 1 && port <= 65_535) &&
    [1, hosts.length].includes(ports.length) && addresses.length === hosts.length && (isPostgres || hosts.length === 1)
  return (isValid ? hosts : []).map((host, index) => {
    const [port = 0, address = ""] = [ports[index] ?? ports[0], addresses[index]]
    if (address !== "") return { host: address, port, name: host || address }
    return isPostgres && host.startsWith("/")
      ? { path: `${host}/.s.PGSQL.${port}` }
      : { host: host || "localhost", port }
  })
}
