// Reads the headers in which a trusted proxy names the person who has logged in there, and finds their role.
// Invariant: the headers count only if the peer of the socket is listed. No forwarded address has a part in that.
import { Buffer } from "node:buffer"
import { readFileSync } from "node:fs"
import type { AccountRole } from "../../access/accounts/accountRoles.ts"
import type { HttpHeaders } from "../../base/platform/httpHead.ts"
import { isWithin, networksOf } from "../../base/platform/network.ts"
import { decodeText } from "../../base/platform/decodeText.ts"
import { errorCode, tryOr } from "../../base/std/errors.ts"
import { grantLine, mayName, operator } from "../../config/grants.ts"
import type { HttpListenerSettings } from "../../config/Settings.ts"

export type ProxyLogin =
  | { readonly _tag: "Person"; readonly name: string; readonly role: AccountRole }
  /** `isUnsafe` is true if the proxy seems to pass on the headers of its clients. */
  | { readonly _tag: "Refused"; readonly reason: string; readonly isUnsafe?: true }

/** Returns undefined if the request names nobody. */
export type ReadProxyLogin = (headers: HttpHeaders, peer: string, hasTenants: boolean) => ProxyLogin | undefined

/** The name in the log, and for the shares of limits. */
export const proxyPrincipalName = (name: string): string => `proxy ${name}`

const maxNameLength = 256
const groupPrefix = "group:"

/** `table` is that of the listener, such as "http". Returns undefined if the listener has no such login. */
export const proxyLoginOf = (listener: HttpListenerSettings, table: string): ReadProxyLogin | undefined => {
  const { loginAdministrators, loginGroupsHeader, loginHeader, loginProxies, loginViewers } = listener
  if (loginHeader === "") return undefined
  const proxies = networksOf(loginProxies)
  return (headers, peer, hasTenants) => {
    const valuesOf = (header: string) => headers.get(header.toLowerCase()) ?? []
    // A proxy may send an empty header for a path that needs no login.
    if (valuesOf(loginHeader).every((value) => value === "")) return undefined
    if (!isWithin(proxies, peer)) {
      return refused(`The header ${loginHeader} does not count, because ${peer} is not in ${table}.login_proxies.`)
    }
    const repeated = [loginHeader, loginGroupsHeader].find((header) => valuesOf(header).length > 1)
    if (repeated !== undefined) {
      const reason = `The header ${repeated} came more than once. The proxy has to replace the one that a client sends.`
      return { _tag: "Refused", reason, isUnsafe: true }
    }
    const [name, list] = [loginHeader, loginGroupsHeader].map((header) => textOf(header, valuesOf(header)[0] ?? ""))
    if (name === undefined || list === undefined) {
      return refused(`The header ${name === undefined ? loginHeader : loginGroupsHeader} is not UTF-8.`)
    }
    if (name === "" || name.length > maxNameLength || /[\p{Cc}\p{Bidi_Control}]/u.test(name)) {
      return refused(
        `The name in ${loginHeader} must have 1 to ${maxNameLength} characters, and no control characters.`
      )
    }
    const groups = list.split(",").map((group) => group.trim()).filter((group) => group !== "")
    // The proxy may let customers in too.
    const takesAll = !hasTenants || mayName(listener.loginAllowedTenants, operator)
    // A person who is called "group:ops" is not in that group.
    const matches = (entry: string) =>
      entry.startsWith(groupPrefix)
        ? groups.includes(entry.slice(groupPrefix.length))
        : entry === "*"
        ? takesAll
        : entry === name
    if (loginAdministrators.some(matches)) return { _tag: "Person", name, role: "administrator" }
    const listed = namesIn(listener.loginAdministratorsFile)
    if (listed.names.includes(name)) return { _tag: "Person", name, role: "administrator" }
    if (loginViewers.some(matches)) return { _tag: "Person", name, role: "viewer" }
    if (listed.error !== undefined) {
      return refused(
        `The role of ${JSON.stringify(name)} cannot be checked, because ` +
          `${table}.login_administrators_file is unreadable (${listed.error}).`
      )
    }
    if ([...loginAdministrators, ...loginViewers].includes("*")) {
      const line = grantLine(`${table}.login_allowed_tenants`, [operator])
      return refused(`${JSON.stringify(name)} has no role. On a broker with tenants, "*" needs ${line}.`)
    }
    const ofGroups = loginGroupsHeader === "" ? "" : ` with the groups ${JSON.stringify(groups.slice(0, 20))}`
    return refused(
      `The proxy names ${JSON.stringify(name)}${ofGroups}, who has no role. ` +
        `${table}.login_administrators and ${table}.login_viewers give the roles.`
    )
  }
}

const namesIn = (file: string): { readonly names: ReadonlyArray<string>; readonly error?: string } => {
  try {
    const text = file === "" ? undefined : decodeText(readFileSync(file))
    if (text?._tag === "Failure") return { names: [], error: `line ${text.failure.line}: ${text.failure.message}` }
    return { names: text?.success.split("\n").map((line) => line.trim()) ?? [] }
  } catch (error) {
    return { names: [], error: errorCode(error) ?? "unknown error" }
  }
}

const refused = (reason: string): ProxyLogin => ({ _tag: "Refused", reason })

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })

/** Each character of `value` is one byte. Returns undefined if they are not UTF-8. */
const textOf = (header: string, value: string): string | undefined => {
  // With other proxies, a person could choose a name that only looks encoded.
  const bytes = /^tailscale-/i.test(header) ? withoutEncodedWords(value) : value
  return tryOr(() => utf8.decode(Buffer.from(bytes, "latin1")), undefined)
}

/** Tailscale writes text that is not ASCII in the "Q" encoding of RFC 2047. */
const withoutEncodedWords = (value: string): string =>
  value.replace(
    /=\?utf-8\?q\?([^? ]*)\?= ?/gi,
    (_, word: string) =>
      word.replaceAll("_", " ").replace(/=([\da-f]{2})/gi, (_, hex: string) => String.fromCodePoint(parseInt(hex, 16)))
  )
