// Reads the topic filter of an access rule, for all sources of access rules. Pure.
import { InputError } from "../../base/std/InputError.ts"
import { TopicTemplate } from "../../config/TopicTemplate.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { showValue, type TopicSpec } from "./Rule.ts"

/**
 * `withinLevel` says what `%u` or `%c` means in a part of a level, as in "dev-%u". The formats of other brokers differ
 * in that. `${username}` and `${clientid}` count anywhere.
 */
export const topicSpecOf = (text: string, withinLevel: "name" | "text" | "error"): TopicSpec | InputError => {
  if (!validateTopicFilter(text)) return new InputError(`${showValue(text)} is not a topic filter`)
  const template = new TopicTemplate(text, withinLevel === "name" ? "anywhere" : "levels")
  const { parts, short: filter } = template
  const unknown = template.error()
  if (unknown !== undefined) return new InputError(unknown)
  const isAnywhere = withinLevel === "name" || new TopicTemplate(filter, "levels").parts.length < parts.length
  const hasShortAsText = parts.some((part, index) => index % 2 === 0 && /%[uc]/.test(part))
  return hasShortAsText && (isAnywhere || withinLevel === "error")
    ? new InputError(
      `%u and %c stand for a whole level, got ${showValue(text)}; \${username} and \${clientid} may be a part of one`
    )
    : { filter, exact: false, placeholders: isAnywhere ? "anywhere" : "levels" }
}
