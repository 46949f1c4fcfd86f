// Runs a message rule on one message without any effect. `emqttd rule test` and the API use it.
import type { Work } from "../../base/otp/inSlices.ts"
import { excerptOf } from "./RuleNotices.ts"
import { messageRuleDefaults } from "./settings/messageRules.ts"
import { RuleLimit } from "./sql/Budget.ts"
import { type ParsedRule, withDecoded } from "./sql/parseRule.ts"
import type { Columns } from "./sql/Scope.ts"
import type { Value, ValueMap } from "./sql/Value.ts"
import { filledText, type Template } from "./template.ts"

export interface TriedRule {
  readonly results: ReadonlyArray<ValueMap>
  /** Fills a template with one of the results. */
  readonly fill: (template: Template, result: ValueMap) => string
  /** The value of a binary payload, and the result as a template sees it. */
  readonly decoded: Value | undefined
  readonly withDecoded: (result: ValueMap) => ValueMap
  /** The limit at which the broker would drop the message. Then there are no results. */
  readonly limit: string | undefined
  /** Says which parts of the message could not be read. A template can add to them. */
  readonly warnings: () => ReadonlyArray<string>
}

export function* tryRule(rule: ParsedRule, columns: Columns): Work<TriedRule> {
  const scope = rule.scopeFor(columns)
  const fill: TriedRule["fill"] = (template, result) =>
    filledText(template, { id: columns.get("id") ?? null, ...rule.forTemplates(result, template.paths, scope) })
  const warnings = () => {
    const { badMetric, notSparkplug, unreadable } = scope
    return [
      ...notSparkplug === undefined ? [] : [`this is not Sparkplug B: ${notSparkplug}`],
      ...badMetric === undefined ? [] : [`a metric cannot be decoded: ${badMetric}`],
      ...unreadable === undefined ? [] : [
        `this is not ${unreadable.format}, so its parts are null: ${unreadable.error.message}\n${excerptOf(unreadable)}`
      ]
    ]
  }
  const tried = {
    fill,
    warnings,
    decoded: scope.decoded && "value" in scope.decoded ? scope.decoded.value : undefined,
    withDecoded: (result: ValueMap) => withDecoded(result, Object.keys(result), scope)
  }
  try {
    const begun = rule.begin(scope, messageRuleDefaults.maxElements)
    return { ...tried, results: "next" in begun ? yield* begun : begun, limit: undefined }
  } catch (error) {
    // The runtime throws RangeError for a text or a list that is too long for it.
    if (!(error instanceof RuleLimit || error instanceof RangeError)) throw error
    return { ...tried, results: [], limit: error.message }
  }
}
