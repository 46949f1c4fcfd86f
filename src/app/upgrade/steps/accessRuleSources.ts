// The default access rules leave other topics to the next source and to `authorization.no_match`, and a file of access
// rules that would protect nothing is an error.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import * as path from "node:path"
import { parseDynamicSecurity } from "../../../access/dynamicSecurity/parseDynamicSecurity.ts"
import { readText } from "../../../access/readText.ts"
import { ownRules } from "../../../access/rules/Authorization.ts"
import { parsers } from "../../../access/rules/loadRules.ts"
import { denyAll, isEmpty, lineThatAllowsAll } from "../../../access/rules/ruleFileErrors.ts"
import { inTimeSlices } from "../../../base/otp/inSlices.ts"
import { filesFolder } from "../../../config/guard/filesFolder.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { tomlValue } from "../../../config/renderSettings.ts"
import { type RuleSource, writeSource } from "../../../config/sections/authorization.ts"
import { storedOrigin } from "../../../config/stored/withStored.ts"
import type { Choice, Decision, UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { intendedSettings } from "./intendedSettings.ts"

const allowTheRest: Choice = { line: `authorization.no_match = "allow"`, effect: "allows these topics as before" }

/** A stored path begins in the folder `files`. */
const sourcesLine = ({ originOf, settings }: LoadedSettings, sources: ReadonlyArray<RuleSource>): string => {
  const isStored = originOf(["authorization", "sources"]) === storedOrigin
  const written = sources.map((one) =>
    writeSource(
      isStored && one.path !== "" ? { ...one, path: path.relative(filesFolder(settings.node.dataDir), one.path) } : one
    )
  )
  return `authorization.sources = ${tomlValue(written)}`
}

/** Undefined for a source without a file, and for an unreadable file, which is an error in every release. */
const textOf = ({ path, rules }: RuleSource) =>
  rules !== undefined ? Effect.succeed(rules.join("\n")) : readText("authorization.sources", path).pipe(
    Effect.orElseSucceed(() => undefined),
    Effect.provide(NodeFileSystem.layer)
  )

/** The only other type of file has roles. */
const isRuleText = (type: string): type is keyof typeof denyAll => Object.hasOwn(denyAll, type)

const afterDefault = (loaded: LoadedSettings, source: RuleSource): Decision | undefined => {
  const { noMatch, sources } = loaded.settings.authorization
  const others = sources.filter((one) => one !== source)
  const later = sources.slice(sources.indexOf(source) + 1)
  if (noMatch === "deny") {
    return {
      loss:
        `authorization.no_match = "deny" now also holds with the default access rules, so clients lose each topic ` +
        "that no access rule allows.",
      choices: [{ line: sourcesLine(loaded, others), effect: "denies these topics, and $SYS too" }, allowTheRest]
    }
  }
  if (later.length === 0) return undefined
  const asBefore = { line: sourcesLine(loaded, sources.slice(0, -later.length)), effect: "leaves them out as before" }
  return {
    loss: `The sources after the default access rules are now asked, and can deny topics: ${
      later.map(({ type }) => type).join(", ")
    }.`,
    choices: [
      { line: sourcesLine(loaded, [...others, source]), effect: "applies their access rules" },
      // The access rules of a token come first if the list lacks them.
      ...later.some(({ type }) => type === ownRules.file) ? [] : [asBefore]
    ]
  }
}

const decisionAbout = Effect.fnUntraced(function* (
  loaded: LoadedSettings,
  source: RuleSource
): Effect.fn.Return<Decision | undefined> {
  const { noMatch, sources } = loaded.settings.authorization
  const { type } = source
  if (type === "default") return afterDefault(loaded, source)
  const text = yield* textOf(source)
  if (text === undefined) return undefined
  const file = source.path || "the source inline"
  const closed = "so all MQTT listeners stay closed."
  const without = sourcesLine(loaded, sources.filter((one) => one !== source))
  if (!isRuleText(type)) {
    const [denial] = (yield* inTimeSlices(parseDynamicSecurity(file, text))).lostDenials
    return denial === undefined ? undefined : {
      loss: `A denial in ${file} has no effect, ${closed}`,
      choices: [{ line: denial, effect: "correct or remove this entry, and run: emqttd ctl reload" }]
    }
  }
  const parsed = yield* inTimeSlices(parsers[type](file, text))
  if (isEmpty(parsed)) {
    return {
      loss: `There is no access rule in ${file}, ${closed}`,
      choices: [
        { line: denyAll[type], effect: `in ${file}, denies everything that no earlier source allows` },
        { line: without, effect: "leaves the decision to the other sources and authorization.no_match" }
      ]
    }
  }
  const line = noMatch === "deny" ? lineThatAllowsAll(parsed) : undefined
  if (line === undefined) return undefined
  return {
    loss: `authorization.no_match = "deny" has no effect, because line ${line} of ${file} allows everything, ${closed}`,
    choices: [{ line: denyAll[type], effect: "in place of that line, denies the other topics" }, allowTheRest]
  }
})

export const accessRuleSources: UpgradeStep = {
  name: "access_rule_sources",
  find: Effect.fnUntraced(function* (installation) {
    const loaded = yield* intendedSettings(installation)
    for (const source of loaded.settings.authorization.sources) {
      const decision = yield* decisionAbout(loaded, source)
      if (decision !== undefined) return decision
    }
    return undefined
  })
}
