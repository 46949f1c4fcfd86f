// The functions of message rules with regular expressions. As in EMQX, they match bytes and follow PCRE.
import { compileRegex, longestPattern, maxStates, type Regex } from "../../../../base/platform/regex/compileRegex.ts"
import { RegexRefused } from "../../../../base/platform/regex/parseRegex.ts"
import { RegexSearch } from "../../../../base/platform/regex/RegexSearch.ts"
import { catching } from "../../../../base/std/errors.ts"
import { type Budget, partSteps, RuleLimit } from "../Budget.ts"
import { bytesOf, textOrBytes } from "../Value.ts"
import { type Binary, byteString } from "./binary.ts"
import { define, type Functions, isConstantCall, type Literals, type MaybeValue } from "./define.ts"
import { binary } from "./parameters.ts"

/** A pattern may come from a payload. The cache starts anew when its patterns take this much memory. */
const maxCachedBytes = 8 * 1024 * 1024
const cache = new Map<string, Regex | RegexRefused>()
let cachedBytes = 0

const compileSteps = { perPattern: 2000, perByte: 200, perState: 50 }
const searchSteps = 200

const tryCompiling = (source: string, keepsGroups: boolean): Regex | RegexRefused =>
  catching(RegexRefused, () => compileRegex(source, keepsGroups))

const compiled = (pattern: Binary, keepsGroups: boolean, budget?: Budget): Regex | RegexRefused => {
  const source = byteString(pattern)
  const key = `${keepsGroups} ${source}`
  const known = cache.get(key)
  if (known !== undefined) return known
  const regex = tryCompiling(source, keepsGroups)
  if (source.length > longestPattern) return regex
  const states = regex instanceof RegexRefused ? (regex.isMalformed ? 0 : maxStates) : regex.states.length / 4
  cachedBytes += 1024 + source.length * 256 + states * 16
  if (cachedBytes > maxCachedBytes) {
    cache.clear()
    cachedBytes = 0
  }
  cache.set(key, regex)
  budget?.spend(compileSteps.perPattern + source.length * compileSteps.perByte + states * compileSteps.perState)
  return regex
}

/** Undefined: the pattern is malformed. Throws RuleLimit for one that EMQX would run. */
const searchIn = (subject: Buffer, pattern: Binary, keepsGroups: boolean, budget: Budget): RegexSearch | undefined => {
  budget.spend(searchSteps)
  const regex = compiled(pattern, keepsGroups, budget)
  if (!(regex instanceof RegexRefused)) return new RegexSearch(regex, subject, budget)
  if (regex.isMalformed) return undefined
  throw new RuleLimit("a pattern from the message is too large, or has a form that this broker does not support")
}

const constantPattern = (literals: Literals): Regex | RegexRefused | undefined => {
  const pattern = binary.read(literals[1])
  return pattern === undefined ? undefined : compiled(pattern, true)
}

const patternError = (literals: Literals): string | undefined => {
  const regex = constantPattern(literals)
  return regex instanceof RegexRefused ? regex.message : undefined
}

/** Bytes to copy, or the number of a group. */
type Replacement = ReadonlyArray<Buffer | number>

/** `&` is the match, and `\1`, `\g1` and `\g{1}` are a group. A backslash takes any other byte as it is. */
const replacementOf = (template: Binary): Replacement =>
  Array.from(
    byteString(template).matchAll(/\\g\{(\d+)\}|\\g(\d+)|\\([1-9]\d*)|(&)|\\([^])|[^\\&]+|\\/g),
    ([all, braced, numbered = braced, group = numbered, whole, escaped]) =>
      whole === undefined ? (group === undefined ? Buffer.from(escaped ?? all, "latin1") : Number(group)) : 0
  )

const replaced = (subject: Buffer, search: RegexSearch, replacement: Replacement, budget: Budget): MaybeValue => {
  let result = Buffer.allocUnsafe(subject.length)
  let length = 0
  const append = (from: Buffer, start: number, end: number): void => {
    if (length + end - start > result.length) {
      budget.spend(length + end - start)
      result = Buffer.concat([result.subarray(0, length)], (length + end - start) * 2)
    }
    if (end - start > 64) length += from.copy(result, length, start, end)
    else for (let at = start; at < end; at++) result[length++] = from[at] as number
  }
  const { edges } = search
  let copied = 0
  while (search.next()) {
    budget.spend(4 + replacement.length * 6)
    append(subject, copied, edges[0] as number)
    copied = edges[1] as number
    for (const part of replacement) {
      if (typeof part === "number") append(subject, edges[part * 2] ?? 0, edges[part * 2 + 1] ?? 0)
      else append(part, 0, part.length)
    }
  }
  append(subject, copied, subject.length)
  return textOrBytes(result.subarray(0, length))
}

/** Groups that took no part are empty texts. Those at the end are left out. */
const groupsOf = (subject: Buffer, { edges }: RegexSearch, budget: Budget): MaybeValue => {
  const groups: Array<Binary> = []
  for (let edge = 2; edge <= edges.findLastIndex((at) => at >= 0); edge += 2) {
    const group = subject.subarray(Math.max(0, edges[edge] as number), Math.max(0, edges[edge + 1] as number))
    budget.spend(searchSteps + edges.length + group.length)
    groups.push(textOrBytes(group))
  }
  return groups
}

export const patternFunctions: Functions = {
  regex_match: define(
    [binary, binary],
    ([value, pattern], { budget }) => searchIn(bytesOf(value), pattern, false, budget)?.next(),
    { error: patternError }
  ),
  regex_extract: define([binary, binary], ([value, pattern], { budget }) => {
    const subject = bytesOf(value)
    const search = searchIn(subject, pattern, true, budget)
    return search && (search.next() ? groupsOf(subject, search, budget) : [])
  }, {
    error: patternError,
    warning: (literals) => {
      const regex = constantPattern(literals)
      if (regex === undefined || regex instanceof RegexRefused || regex.groups > 0 || isConstantCall(literals)) {
        return undefined
      }
      return "the pattern has no group in parentheses, so the list is always empty"
    }
  }),
  regex_replace: define([binary, binary, binary], ([value, pattern, template], { budget }) => {
    const subject = bytesOf(value)
    const search = searchIn(subject, pattern, true, budget)
    budget.spend(template.length * partSteps * 8)
    return search && replaced(subject, search, replacementOf(template), budget)
  }, {
    error: patternError,
    warning: (literals) => {
      const regex = constantPattern(literals)
      const template = binary.read(literals[2])
      if (regex === undefined || regex instanceof RegexRefused || template === undefined) return undefined
      const group = replacementOf(template).find((part) => typeof part === "number" && part > regex.groups)
      return group === undefined || isConstantCall(literals)
        ? undefined
        : `the replacement names group ${group}, which the pattern does not have`
    }
  })
}
