/**
 * The rules of topic names and topic filters on text: validity, matching, and the prefixes of shared and local
 * subscriptions. The packet path does not use this file: TopicTable does the same checks on bytes.
 */

const slash = 0x2f
const plus = 0x2b
const hash = 0x23
const dollar = 0x24

/** Counts in UTF-8. Most texts are so short that there is no need to count. */
export const hasMoreBytes = (text: string, most: number): boolean =>
  text.length * 3 > most && (text.length > most || new TextEncoder().encode(text).length > most)

export const hasMoreLevels = (text: string, most: number): boolean => text.length >= most && levelsOf(text) > most

/** Not empty, at most 65,535 bytes, no U+0000, no lone surrogate [MQTT-4.7.3-1] [MQTT-4.7.3-2] [MQTT-4.7.3-3]. */
const isTopicText = (text: string): boolean =>
  text !== "" && !hasMoreBytes(text, 65_535) && !text.includes("\0") && text.isWellFormed()

/** One search clears most filters: they have only printable ASCII, and neither "#" nor "+". */
const notPlain = /[^ -"$-*,-~]/

export const hasWildcard = (text: string): boolean => text.includes("+") || text.includes("#")

/** [MQTT-4.7.1-1] [MQTT5-4.7.0-1] A topic name has no wildcards. */
export const validateTopicName = (text: string): boolean => isTopicText(text) && !hasWildcard(text)

/**
 * Checks a filter without its `$share/…` or similar prefix. '#' may only be the last level [MQTT-4.7.1-2]
 * [MQTT5-4.7.1-1]. Both wildcards must be a whole level [MQTT-4.7.1-3] [MQTT5-4.7.1-2].
 */
export const validateTopicFilter = (text: string): boolean => {
  if (text === "" || hasMoreBytes(text, 65_535)) return false
  if (!notPlain.test(text)) return true
  if (!isTopicText(text)) return false
  for (let i = 0; i < text.length; i++) {
    const c = text.charCodeAt(i)
    if (c !== plus && c !== hash) continue
    if (i > 0 && text.charCodeAt(i - 1) !== slash) return false
    if (i + 1 < text.length && (c === hash || text.charCodeAt(i + 1) !== slash)) return false
  }
  return true
}

/** Number of levels: 1 for "a", 2 for "a/" and "/a". */
export const levelsOf = (text: string): number => {
  let levels = 1
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) === slash) levels++
  return levels
}

/** True for topics under `$SYS`, where only the broker publishes. For a filter: true if it can match nothing else. */
export const isSystemTopic = (text: string): boolean =>
  text.startsWith("$SYS") && (text.length === 4 || text.charCodeAt(4) === slash)

export const splitLevels = (text: string): Array<string> => text.split("/")

/**
 * True if a valid filter matches a valid topic name. This is the plain form of section 4.7; tests compare the faster
 * structures with it. A leading wildcard never matches a name that begins with '$' [MQTT-4.7.2-1].
 */
export const matches = (topicFilter: string, topicName: string): boolean => {
  if (topicName.startsWith("$") && (topicFilter.startsWith("+") || topicFilter.startsWith("#"))) return false
  const filter = splitLevels(topicFilter)
  const name = splitLevels(topicName)
  for (let i = 0; i < filter.length; i++) {
    const level = filter[i]
    // '#' includes the parent level: "a/#" matches "a".
    if (level === "#") return true
    if (i >= name.length) return false
    if (level !== "+" && level !== name[i]) return false
  }
  return filter.length === name.length
}

export interface SharedFilter {
  /** The share name; "$queue" for `$queue/…`; undefined if the subscription is not shared. */
  readonly group: string | undefined
  /** `$local/…`: only messages that were published on this node. */
  readonly local: boolean
  /** The filter without its prefixes; not validated here. */
  readonly filter: string
}

/**
 * Removes the prefixes of a topic filter: `$local/` (may come before the others), `$share/<group>/`, `$queue/`. Returns
 * undefined if the group or the filter is missing, or if the group has a wildcard [MQTT-4.8.2-1] [MQTT-4.8.2-2].
 */
export const parseSharedFilter = (text: string): SharedFilter | undefined => {
  if (text !== "" && text.charCodeAt(0) !== dollar) return { group: undefined, local: false, filter: text }
  const local = text.startsWith("$local/")
  const rest = local ? text.slice(7) : text
  if (rest === "") return undefined
  if (rest.startsWith("$queue/")) {
    const filter = rest.slice(7)
    return filter === "" ? undefined : { group: "$queue", local, filter }
  }
  if (rest.startsWith("$share/")) {
    const groupEnd = rest.indexOf("/", 7)
    if (groupEnd === -1) return undefined
    const group = rest.slice(7, groupEnd)
    const filter = rest.slice(groupEnd + 1)
    return group === "" || filter === "" || hasWildcard(group) ? undefined : { group, local, filter }
  }
  return { group: undefined, local, filter: rest }
}
