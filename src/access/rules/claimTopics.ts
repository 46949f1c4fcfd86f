// Topics of access rules with `${claim:NAME}`. The placeholder stands for each value of the claim. The broker does not
// expand it, because two lists would give thousands of filters. It picks the value that fits the requested topic.
// Invariants: a value stays within its level. A value that is unknown or no level allows nothing, and lifts no denial.
import { InputError } from "../../base/std/InputError.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { isPlainLevel } from "../../mqtt/topicRelations.ts"
import { claimNameError, type ClaimValues } from "./clientClaims.ts"
import { type ClaimLevel, showValue, type TopicSpec } from "./Rule.ts"
import { isPersonalLevel } from "./substitute.ts"
import { topicSpecOf } from "./topicSpecOf.ts"

const placeholder = /\$\{claim:([^{}]*)\}/g
/** Holds the place of a claim, whose name may have slashes. No topic contains it. */
const mark = "\0"

export const hasClaimPlaceholder = (text: string): boolean => text.search(placeholder) >= 0

export const claimTopicOf = (text: string): TopicSpec | InputError => {
  const names = [...text.matchAll(placeholder)].map(([, name = ""]) => name)
  const nameError = names.map(claimNameError).find((error) => error !== undefined)
  if (nameError !== undefined) return new InputError(nameError)
  const example = text.replace(placeholder, "_")
  if (!validateTopicFilter(example)) return new InputError(`${showValue(text)} is not a topic filter`)
  const spec = topicSpecOf(example, "error")
  if (spec instanceof InputError) return spec
  const plain = spec.filter.split("/")
  const levels: Array<string | ClaimLevel> = []
  for (const [index, level] of text.replace(placeholder, mark).split("/").entries()) {
    const [prefix = "", suffix, ...more] = level.split(mark)
    const short = plain[index] ?? ""
    if (suffix === undefined) levels.push(short)
    else if (more.length === 0 && !/%[uc]/.test(short)) levels.push({ prefix, claim: names.shift() ?? "", suffix })
    else return new InputError(`a level with a claim takes no other placeholder, got ${showValue(text)}`)
  }
  return { ...spec, filter: text, levels }
}

/** The names and claims of one client. */
export interface ClientLevels {
  level(template: string): string | null
  claim(name: string): ClaimValues
}

/**
 * Returns the filter of an access rule for this client and the topic or filter `asked`. Null means that the rule has
 * none that could match.
 */
export const filterFor = (
  { levels = [], placeholders }: TopicSpec,
  client: ClientLevels,
  asked: string,
  allows: boolean
): string | null => {
  const askedLevels = asked.split("/")
  const own: Array<string> = []
  for (const [index, level] of levels.entries()) {
    if (typeof level === "string") {
      const text = isPersonalLevel(level, placeholders) ? client.level(level) : level
      if (text === null) return allows ? null : [...own, "#"].join("/")
      own.push(text)
      continue
    }
    const values = client.claim(level.claim)
    // Somebody may have used such a value as several levels, so the denial covers all that is below.
    if (!allows && values.texts.some((text) => text.includes("/"))) {
      return [...own, ...index === 0 && asked.startsWith("$") ? askedLevels.slice(0, 1) : [], "#"].join("/")
    }
    const text = (allows ? allowedLevel : deniedLevel)(level, values, askedLevels[index] ?? "#")
    if (text === undefined) return null
    own.push(text)
  }
  const [first = ""] = levels
  const isHidden = own[0]?.startsWith("$") === true &&
    !(typeof first === "string" ? first : first.prefix).startsWith("$")
  return allows && isHidden ? null : own.join("/")
}

const isLevel = (text: string): boolean => text !== "" && isPlainLevel(text)

/** Returns the part of a requested level that stands in the place of the claim. */
const valueIn = ({ prefix, suffix }: ClaimLevel, asked: string): string | undefined =>
  asked.length >= prefix.length + suffix.length && asked.startsWith(prefix) && asked.endsWith(suffix)
    ? asked.slice(prefix.length, asked.length - suffix.length)
    : undefined

const allowedLevel = (level: ClaimLevel, { texts }: ClaimValues, asked: string): string | undefined => {
  const value = valueIn(level, asked)
  return value !== undefined && isLevel(value) && texts.includes(value) ? asked : undefined
}

const deniedLevel = (level: ClaimLevel, { isUnknown, texts }: ClaimValues, asked: string): string | undefined => {
  const isAny = isUnknown || !texts.every(isLevel)
  if (asked !== "+" && asked !== "#") {
    const value = valueIn(level, asked)
    return value !== undefined && (isAny || texts.includes(value)) ? asked : undefined
  }
  if (isAny) return "+"
  // A wildcard overlaps each value. Only a first level with "$" is an exception, so the others come first.
  const value = texts.find((text) => !text.startsWith("$")) ?? texts[0]
  return value === undefined ? undefined : level.prefix + value + level.suffix
}
