// Checks converted message rules as `emqttd check` does. It opens no connection.
// Invariant: a rule that emqttd would refuse is left out and named. A rule with a likely mistake stays and is named.
import { Effect } from "effect"
import { checkMistakes, checkRules } from "../../../messageRules/checkRules.ts"
import type { Conversion } from "../Conversion.ts"

export const checkConvertedRules = Effect.fnUntraced(function* (to: Conversion) {
  const settings = to.validSettings()
  if (settings === undefined) return
  for (const rule of settings.message_rules) {
    const path = `message_rules.${rule.name}`
    const alone = { ...settings, message_rules: [rule] }
    const [fault] = yield* checkRules(alone, { dataDir: settings.node.dataDir })
    if (fault !== undefined) to.leaveOut(path, `the rule is left out: ${fault}`)
    else for (const mistake of yield* checkMistakes(alone)) to.noteAbout(path, mistake)
  }
})
