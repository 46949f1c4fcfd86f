// A stored setting that asks for a protection without effect is an error, which closes its listener or leaves out its
// table. In the config file, such a setting fails `emqttd check` before any step is looked at.
import { Effect } from "effect"
import { ignoredSettings, remedyLine } from "../../../config/ignoredSettings.ts"
import type { UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { intendedSettings } from "./intendedSettings.ts"

export const ignoredProtection: UpgradeStep = {
  name: "ignored_protection",
  find: Effect.fnUntraced(function* (installation) {
    const [first, ...others] = ignoredSettings((yield* intendedSettings(installation)).settings)
    if (first === undefined) return undefined
    const { because, remedy, table } = first
    const keys = first.keys.map((key) => `${table}.${key}`)
    const further = others.length === 0 ? "" : ` Then decide about ${others.map((one) => one.table).join(", ")}.`
    return {
      loss:
        `${table} stays off: its stored settings have ${first.keys.join(", ")} without effect, because ${because}.` +
        further,
      choices: [
        ...remedy === undefined ? [] : [{ line: remedyLine(table, remedy), effect: remedy.effect }],
        { line: `emqttd ctl config unset ${keys.join(" ")}`, effect: "keeps it without this protection" }
      ]
    }
  })
}
