// Reads the sources of `[authorization]` and returns the access rules, or all errors of all sources. Used at the start,
// at a reload and by the command line. If one rule has an error, none of them comes into force.
import { Data, Effect } from "effect"
import { inTimeSlices, type Steps } from "../../base/otp/inSlices.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { type BackendType, isBackendType } from "../../config/sections/authorization.ts"
import type { RuleSourceType, Settings } from "../../config/Settings.ts"
import { insecureSetup } from "../../metrics/generalAlerts.ts"
import type { RulesFactory } from "../authentication/AuthenticatorFactory.ts"
import { authenticatorModules } from "../authenticators/authenticatorModules.ts"
import type { SourceParts } from "../backends/Backend.ts"
import { parseDynamicSecurity } from "../dynamicSecurity/parseDynamicSecurity.ts"
import { RoleSource } from "../dynamicSecurity/RoleRules.ts"
import { readText } from "../readText.ts"
import { Authorization, ownRules, type RuleSourceInForce } from "./Authorization.ts"
import type { KnownRules } from "./FetchedRules.ts"
import { parseAclConfig } from "./parseAclConfig.ts"
import { parseMosquittoAcl } from "./parseMosquittoAcl.ts"
import { parseTomlRules } from "./parseTomlRules.ts"
import { formatRuleError, type ParsedRules, type RuleFile } from "./Rule.ts"
import { builtIn } from "./RuleDatabase.ts"
import { allowsAllError, emptyError, isEmpty, lineThatAllowsAll } from "./ruleFileErrors.ts"
import { RuleSet } from "./RuleSet.ts"
import { withLocalReaders } from "./withLocalReaders.ts"

/** Each error is one line. */
export class RulesInvalid extends Data.TaggedError("RulesInvalid")<{ readonly errors: ReadonlyArray<string> }> {
  /** EX_CONFIG of sysexits.h. */
  readonly exitCode = 78
  override get message(): string {
    return this.errors.join("\n")
  }
}

/** Sources that are text. */
export type RuleTextType = Exclude<RuleSourceType, "built_in" | "jwt" | "dynamic_security" | BackendType>

export const parsers: { readonly [Type in RuleTextType]: (file: string, text: string) => Steps<ParsedRules> } = {
  default: parseAclConfig,
  inline: parseAclConfig,
  acl_config: parseAclConfig,
  mosquitto: parseMosquittoAcl,
  toml: parseTomlRules
}

/** `known` stays over a reload. The connections to databases are closed with the scope. */
export const loadRules = Effect.fn("loadRules")(function* (
  settings: Settings,
  parts: SourceParts,
  known: Map<RuleSourceType, KnownRules>
) {
  const { authorization } = settings
  const files: Array<RuleSourceInForce> = []
  const errors: Array<string> = []
  const noted = (error: string) => Effect.sync(() => void errors.push(error))
  for (const [index, { path, rules, type }] of authorization.sources.entries()) {
    if (type === "built_in") {
      // `Authorization.replacing` later puts the rules from the node's own store here.
      files.push(noRules)
      continue
    }
    if (type === "jwt") {
      files.push(ownRules)
      continue
    }
    if (isBackendType(type)) {
      const { makeRules } = yield* Effect.promise<{ makeRules: RulesFactory }>(authenticatorModules[type])
      yield* makeRules(settings, parts, getOrInsert(known, type, () => new WeakMap())).pipe(
        Effect.map((source) => files.push(source)),
        Effect.catch((all) => Effect.sync(() => errors.push(...all)))
      )
      continue
    }
    const file = type === "default" ? defaultRulesName : path || `authorization.sources.${index}.rules`
    const text = type === "default"
      ? defaultRules
      : rules?.join("\n") ?? (yield* Effect.catch(readText("authorization.sources", path), noted))
    if (text === undefined) continue
    if (type === "dynamic_security") {
      const security = yield* inTimeSlices(parseDynamicSecurity(file, text))
      files.push(new RoleSource(file, security, index === authorization.sources.length - 1))
      for (const error of security.errors) errors.push(error)
      for (const denial of security.lostDenials) errors.push(`${file}: ${denial}, so this denial has no effect`)
      continue
    }
    const parsed = yield* inTimeSlices(parsers[type](file, text))
    const all = type === "default" ? withLocalReaders(parsed.rules, settings) : parsed.rules
    files.push(yield* inTimeSlices(RuleSet.inSteps(all)))
    if (type !== "default" && isEmpty(parsed)) errors.push(emptyError(file, type))
    const allowsAll = authorization.noMatch === "deny" ? lineThatAllowsAll(parsed) : undefined
    if (allowsAll !== undefined) errors.push(allowsAllError(file, allowsAll))
    const line = lineWithSeparateAccent(text)
    if (line !== undefined) {
      const remedy = "type the name again: most clients send one character, which this rule does not match"
      parts.log.warning("a letter and its accent are two characters", { file, line, remedy }, insecureSetup)
    }
    for (const error of parsed.errors) errors.push(formatRuleError(file, error))
  }
  if (errors.length > 0) return yield* new RulesInvalid({ errors })
  return new Authorization(files, authorization)
})

/** Text that was copied from a PDF or from a file name on macOS may have "u" and U+0308 in place of "ü". */
const lineWithSeparateAccent = (text: string): number | undefined => {
  const at = text.search(/[\u0300-\u036f]/)
  return at === -1 ? undefined : text.slice(0, at).split("\n").length
}

const noRules: RuleFile = { file: builtIn, rules: [], dialect: "first_match" }

/** The name of the default rules in decisions. */
export const defaultRulesName = "default rules"

/** They only protect `$SYS`, and leave all other topics to the next source. */
export const defaultRules = `{deny, all, subscribe, ["$SYS/#"]}.
`
