// Finds the births of Sparkplug B that a message rule needs. Pure.
import { birthFiltersOf } from "../mqtt/sparkplug/sparkplugTopic.ts"
import { sparkplugFunctions } from "./sql/functions/sparkplug.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import { topicFiltersOf } from "./topicSources.ts"

export const birthFilters = ({ calledFunctions, sources }: ParsedRule): ReadonlyArray<string> =>
  calledFunctions.some((name) => Object.hasOwn(sparkplugFunctions, name))
    ? topicFiltersOf(sources, []).flatMap(birthFiltersOf)
    : []
