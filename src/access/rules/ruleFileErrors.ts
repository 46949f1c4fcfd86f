// Finds the mistakes by which a well-formed file of access rules protects less than the settings say. Pure.
import { anyQoS, type ParsedRules, type Rule } from "./Rule.ts"

/** A file is also empty while an editor or a full disk has truncated it. Its denials must not end by that. */
export const isEmpty = ({ errors, rules }: ParsedRules): boolean => rules.rules.length === 0 && errors.length === 0

/** The access rule that denies everything, in each format. */
export const denyAll = {
  acl_config: "{deny, all}.",
  inline: "{deny, all}.",
  mosquitto: "pattern deny #",
  toml: `rules = [{ effect = "deny" }]`
} as const

export const emptyError = (file: string, type: keyof typeof denyAll): string =>
  `${file}: there is no access rule. Remove this source from authorization.sources, or deny everything with: ${
    denyAll[type]
  }`

const matchesAll = ({ action, qos, retain, topics, who }: Rule): boolean =>
  who._tag === "All" && action === "pubsub" && topics === undefined && qos === anyQoS && retain === undefined

/** Returns the line of the access rule that allows every request which reaches it. */
export const lineThatAllowsAll = ({ rules }: ParsedRules): number | undefined => {
  const last = rules.rules.find(matchesAll)
  return last?.effect === "allow" ? last.line : undefined
}

export const allowsAllError = (file: string, line: number): string =>
  `${file}:${line}: this access rule allows everything, so authorization.no_match = "deny" would deny nothing. ` +
  `Remove the access rule, or set authorization.no_match = "allow"`
