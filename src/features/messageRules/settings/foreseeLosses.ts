// Says which queued results and dead letters of message rules other settings would delete.
import { counted } from "../../../base/std/text.ts"
import { ruleZone } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import { removedQueue } from "../../../manage/config/stored/foreseeEffects.ts"
import type { SettingsHost } from "../../../manage/config/stored/SettingsHost.ts"
import { MessageRulesService } from "../MessageRulesService.ts"

export function* foreseeLosses(host: SettingsHost, next: Settings) {
  for (const { name, setAsideBytes, setAsideMessages } of host.currentSettings.message_rules) {
    const after = next.message_rules.find((one) => one.name === name)
    if (after === undefined) yield* removedQueue(host, ruleZone(name), `message rule ${name}`)
    else if (after.setAsideMessages < setAsideMessages || after.setAsideBytes < setAsideBytes) {
      const count = host.extensions.get(MessageRulesService)?.deadLetters.count(name) ?? 0
      const most = after.setAsideBytes < setAsideBytes ? count : count - after.setAsideMessages
      if (most > 0) {
        yield `deletes up to ${counted(most, "dead letter")} of message rule ${name} when the next one comes`
      }
    }
  }
}
