// Decides which devices and topics a watch covers. Pure.
import type { WatchSettings } from "../../config/sections/watches.ts"
import { shownId, shownTenant } from "../../config/sessionIds.ts"
import { splitLevels } from "../../mqtt/Topic.ts"

/** `parts` are the texts between the stars. A regular expression could take very long on a long client id. */
const fits = (parts: ReadonlyArray<string>, clientId: string): boolean => {
  const [first = "", last = ""] = [parts[0], parts.at(-1)]
  if (!clientId.startsWith(first) || !clientId.endsWith(last)) return false
  let at = first.length
  for (let index = 1; index < parts.length - 1; index++) {
    const part = parts[index] ?? ""
    at = clientId.indexOf(part, at)
    if (at === -1) return false
    at += part.length
  }
  return at <= clientId.length - last.length
}

export const isPattern = (text: string): boolean => text.includes("*")

const anyId = (given: ReadonlyArray<string>): (clientId: string) => boolean => {
  const exact = new Set(given)
  const patterns = given.filter(isPattern).map((pattern) => pattern.split("*"))
  return (clientId) => exact.has(clientId) || patterns.some((parts) => fits(parts, clientId))
}

/** The device of a tenant has the name TENANT/CLIENT-ID here. */
export const deviceSelector = ({ devices, except, tags }: WatchSettings) => {
  const [isListed, isExcepted] = [anyId(devices), anyId(except)]
  return (clientKey: string, hasTags: ReadonlyArray<string> = []): boolean => {
    const { tenant } = shownTenant(clientKey)
    const name = tenant === undefined ? clientKey : `${tenant}/${shownId(clientKey)}`
    return (isListed(name) || hasTags.some((tag) => tags.includes(tag))) && !isExcepted(name)
  }
}

const expressionOf = (filter: string): string =>
  splitLevels(filter).map((level, index) => {
    // [MQTT-4.7.2-1]
    const before = index > 0 ? "/" : level === "+" || level === "#" ? "(?!\\$)" : ""
    if (level === "#") return index > 0 ? "(?:/.*)?" : `${before}.*`
    return before + (level === "+" ? "[^/]*" : level.replace(/[\\^$.*?()[\]{}|]/g, "\\$&"))
  }).join("")

/** Each message is tested, and `matches` of mqtt/Topic.ts would allocate memory for it. */
export const topicSelector = (filters: ReadonlyArray<string>, except: ReadonlyArray<string> = []): RegExp => {
  const any = (all: ReadonlyArray<string>) => `(?:${all.map(expressionOf).join("|") || "(?!)"})$`
  return new RegExp(`^(?!${any(except)})${any(filters)}`, "s")
}
