// Replaces %u and %c in an access rule's topic with the names of a client. A name becomes one level without a wildcard,
// and never grants access to a topic that begins with "$". If that is impossible, the rule has no such topic for the
// client. For a client of a tenant, %u is its name within that tenant.
import { shortUserName } from "../../config/tenantNames.ts"
import { isPlainLevel } from "../../mqtt/topicRelations.ts"
import type { Subject, TopicSpec } from "./Rule.ts"

/** Says whether the topic differs between clients. */
export const isPersonal = ({ filter, levels, placeholders }: TopicSpec): boolean =>
  levels !== undefined ||
  (placeholders === "anywhere"
    ? /%[uc]/.test(filter)
    : placeholders === "levels" && /(?:^|\/)%[uc](?:\/|$)/.test(filter))

/** Says whether this level of the topic differs between clients. */
export const isPersonalLevel = (level: string, placeholders: TopicSpec["placeholders"]): boolean =>
  placeholders === "anywhere" ? /%[uc]/.test(level) : placeholders === "levels" && (level === "%u" || level === "%c")

/** Returns null if a name is missing or does not fit into one level. */
export const putLevel = (level: string, subject: Subject): string | null => putNames(level, subject, true)

/**
 * Returns null if the rule has no such topic for this client. `allows` is true for a rule that allows, which is
 * stricter with names.
 */
export const substitute = ({ filter, placeholders }: TopicSpec, subject: Subject, allows: boolean): string | null => {
  const put = placeholders === "levels"
    ? putLevels(filter, subject)
    // Mosquitto treats a name with a slash as several levels. The broker does so only for denials.
    : putNames(filter, subject, allows)
  // A name at the start of a filter must not grant hidden topics, as %c/# would for a client called $SYS.
  return put !== null && allows && put.startsWith("$") && !filter.startsWith("$") ? null : put
}

/**
 * Says whether both names fit into one level. If not, a denial with `placeholders: "anywhere"` may have a different
 * number of levels once the names are inserted.
 */
export const hasPlainNames = ({ clientId, tenant, userName }: Subject): boolean =>
  isPlainLevel(clientId) && (userName === undefined || isPlainLevel(shortUserName(userName, tenant)))

const putLevels = (filter: string, subject: Subject): string | null => {
  const levels = filter.split("/").map((level) => isPersonalLevel(level, "levels") ? putLevel(level, subject) : level)
  return levels.includes(null) ? null : levels.join("/")
}

const putNames = (text: string, { clientId, tenant, userName }: Subject, plain: boolean): string | null => {
  let missing = false
  const put = text.replace(/%[uc]/g, (placeholder) => {
    const value = placeholder === "%u" ? userName && shortUserName(userName, tenant) : clientId
    if (value === undefined || (plain && !isPlainLevel(value))) missing = true
    return value ?? ""
  })
  return missing ? null : put
}
