// The form in which an address may be shown: in the settings, in responses and in the log. Pure.
// A part of an address is hidden unless it is known to be no secret.

export const hidden = "********"

/** Parameters of databases and services that say where and how to write. */
const openParameters: ReadonlySet<string> = new Set([
  ...["api-version", "application_name", "bucket", "consistency", "database", "db", "dbname", "host", "org", "port"],
  ...["precision", "query", "rp", "schema", "socket", "sslmode", "user"]
])

/** The placeholders of message rules and of `[auth_http]`. */
const placeholders = /\$\{[^{}]*\}|%[cuPalCdtAqr](?![\da-fA-F])/g

/** Hides the value of `name=value`, unless it has only placeholders. A text without a name is hidden completely. */
export const shownParameter = (parameter: string): string => {
  const name = parameter.slice(0, parameter.indexOf("=") + 1)
  const value = parameter.slice(name.length)
  const isOpen = value.replace(placeholders, "").trim() === "" || openParameters.has(name.slice(0, -1).trim())
  return isOpen ? parameter : name + hidden
}

/** Hides the values after the first "?" of a text. */
export const withShownQuery = (text: string): string => {
  const start = text.indexOf("?") + 1
  return start === 0 ? text : text.slice(0, start) + text.slice(start).split("&").map(shownParameter).join("&")
}

/** A word as people write it in a path: "write", "checkUser", "v2", "API". */
const word = /^(?:[A-Za-z]?[a-z]{0,14}(?:[A-Z][a-z]{2,14}){0,3}|[A-Z]{2,4})\d{0,4}$/

/** Web hooks often have their token in the path. */
const shownSegment = (segment: string): string =>
  segment.replace(placeholders, "-").split(/[-_.@]/).every((one) => word.test(one)) ? segment : hidden

/** The path of an HTTP request, with its query. */
export const shownPath = (path: string): string =>
  withShownQuery(path.replace(/^[^?]*/, (segments) => segments.split("/").map(shownSegment).join("/")))

const hostAndPort = /^(?:\[[^\]]*\]|[^:]*)(?::\d*)?$/

const beforeParameters = (text: string): string => text.split(/\?[\w.-]+=/, 1)[0] ?? ""

/** Hides the password, the values of the query and, for HTTP and WebSocket, parts of the path that are no words. */
export const shownAddress = (address: string): string => {
  const [, scheme, rest = ""] = /^([a-z][a-z\d+.-]*:\/\/)(.*)$/is.exec(address) ?? []
  if (scheme === undefined) return /[\s@?=/]/.test(address) ? hidden : address
  const isWeb = /^(?:http|ws)s?:/i.test(scheme)
  const [authority = ""] = rest.split(/[/?#]/, 1)
  // A password in which "/", "?" or "#" is not escaped reaches beyond the place where the host should end.
  const mayGoOn = /:.*@/.test(authority) && beforeParameters(rest).lastIndexOf("@") > authority.length
  const isHostSure = !mayGoOn && hostAndPort.test(authority.slice(authority.lastIndexOf("@") + 1)) &&
    (isWeb || authority.includes("@") || !authority.includes(":"))
  const userEnd = (isHostSure ? authority : rest).lastIndexOf("@")
  const [, host = "", path = "", fragment = ""] = /^([^/?#]*)([^#]*)(.*)$/s.exec(rest.slice(userEnd + 1)) ?? []
  return [
    scheme,
    userEnd < 0 ? "" : `${shownUser(rest.slice(0, userEnd), isWeb)}@`,
    hostAndPort.test(host) && userEnd < authority.length ? host : hidden,
    isWeb ? shownPath(path) : withShownQuery(path),
    fragment === "" ? "" : `#${hidden}`
  ].join("")
}

/** A web service that gets a user without a password takes it as a token. */
const shownUser = (user: string, isWeb: boolean): string => {
  const end = user.search(/[:?]/)
  return end >= 0 ? `${user.slice(0, end)}:${hidden}` : isWeb ? hidden : user
}
