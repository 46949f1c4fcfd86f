// Decides which devices and topics a watch covers. Pure.
import { fitsGlob } from "../../../base/std/text.ts"
import { shownId, shownTenant } from "../../../config/sessionIds.ts"
import { splitLevels } from "../../../mqtt/Topic.ts"
import type { WatchSettings } from "../settings/watches.ts"

export const isPattern = (text: string): boolean => text.includes("*")

const anyId = (given: ReadonlyArray<string>): (clientId: string) => boolean => {
  const exact = new Set(given)
  const patterns = given.filter(isPattern).map((pattern) => pattern.split("*"))
  return (clientId) => exact.has(clientId) || patterns.some((parts) => fitsGlob(parts, clientId))
}

/** The device of a tenant has the name TENANT/CLIENT-ID here. */
export const deviceSelector = ({ devices, except, tags }: Pick<WatchSettings, "devices" | "except" | "tags">) => {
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
