// Reads the topics of Sparkplug B: spBv1.0/GROUP/TYPE/NODE[/DEVICE]. Only the topic says that a payload is Sparkplug.
// A mount point or a bridge may have put levels before it.

export interface SparkplugTopic {
  /** True for NBIRTH and DBIRTH, and for their certificates. */
  readonly isBirth: boolean
  /** The topic of the birth that names the metrics of this node or device. */
  readonly birthTopic: string
}

/** A broker that is "Sparkplug aware" retains a copy of each birth below these levels. */
const certificates = "$sparkplug/certificates/"

/** The last levels of a topic. The groups are the group id, N or D, the kind of message, and the sender. */
const ending = /^spBv1\.0\/([^/]+)\/(?:(N)(BIRTH|DATA|CMD|DEATH)\/([^/]+)|(D)(BIRTH|DATA|CMD|DEATH)\/([^/]+\/[^/]+))$/

/** The position of the level `spBv1.0` in a topic or a filter, or -1. */
export const namespaceAt = (topic: string): number => `/${topic}`.indexOf("/spBv1.0/")

/** Returns undefined for all other topics, also for STATE, whose payload is JSON or text. */
export const sparkplugTopic = (topic: string): SparkplugTopic | undefined => {
  const at = topic.includes("spBv1.0/") ? namespaceAt(topic) : -1
  const found = at < 0 ? null : ending.exec(topic.slice(at))
  if (found === null) return undefined
  const [group, level, kind, sender] = found.slice(1).filter((part) => part !== undefined)
  const before = topic.slice(0, at)
  const prefix = before.endsWith(certificates) ? before.slice(0, -certificates.length) : before
  return { isBirth: kind === "BIRTH", birthTopic: `${prefix}spBv1.0/${group}/${level}BIRTH/${sender}` }
}

/** True for a birth itself, and false for its certificate. It is cheap for other topics. */
export const isBirthTopic = (topic: string): boolean =>
  topic.includes("BIRTH/") && sparkplugTopic(topic)?.birthTopic === topic

/** The topic of the retained copy of a birth. It takes a filter too. */
export const certificateOf = (birthTopic: string): string => {
  const at = Math.max(0, namespaceAt(birthTopic))
  return birthTopic.slice(0, at) + certificates + birthTopic.slice(at)
}

/**
 * The filters for the births that the messages of a filter need. There are none unless the filter names `spBv1.0` or
 * begins with a wildcard.
 */
export const birthFiltersOf = (filter: string): ReadonlyArray<string> => {
  const at = /^[+#]/.test(filter) ? Math.max(0, namespaceAt(filter)) : namespaceAt(filter)
  if (at < 0) return []
  const given = filter.slice(at).split("/")
  const levels = given.at(-1) === "#" ? [...given.slice(0, -1), "+", "+", "+", "+", "+"] : given
  const [, group, type = "", node, device] = levels
  const start = `${filter.slice(0, at)}spBv1.0/${group}`
  return [
    ...node !== undefined && /^[N+]/.test(type) ? [`${start}/NBIRTH/${node}`] : [],
    ...device !== undefined && /^[D+]/.test(type) ? [`${start}/DBIRTH/${node}/${device}`] : []
  ]
}
