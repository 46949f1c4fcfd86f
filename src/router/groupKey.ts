// Names a shared group by one text. Members may write the same group in two ways: "$queue/a" and "$share/$queue/a".
import { parseSharedFilter } from "../mqtt/Topic.ts"

const localPrefix = "$local/"

export const groupKey = (name: string, filter: string, isLocal = false): string =>
  (isLocal ? localPrefix : "") + (name === "$queue" ? `$queue/${filter}` : `$share/${name}/${filter}`)

/** Takes a filter as a client wrote it. Returns undefined if it is not shared. */
export const groupKeyOf = (topicFilter: string): string | undefined => {
  const parsed = topicFilter.startsWith("$") ? parseSharedFilter(topicFilter) : undefined
  return parsed?.group === undefined ? undefined : groupKey(parsed.group, parsed.filter, parsed.local)
}

/** Other nodes never learn of such a group. */
export const isLocalGroup = (key: string): boolean => key.startsWith(localPrefix)
