// Finds the settings that apply to a caller of the management API when it publishes or subscribes. An MQTT user gets
// the settings of the listener `http.users_of` and its zone. A key gets the settings of the node.
import type { CallerFacts } from "../../manage/Caller.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"

export interface PublishingBroker {
  readonly services: ConnectionServices
  readonly listeners: {
    readonly open: Iterable<{ readonly settings: { readonly name: string }; readonly currentSettings: Settings }>
  }
  readonly builtIn: { readonly settings: () => Settings }
}

export const settingsFor = ({ builtIn, listeners }: PublishingBroker, { subject }: CallerFacts): Settings => {
  if (subject.listener === undefined) return builtIn.settings()
  for (const { currentSettings, settings } of listeners.open) {
    if (settings.name === subject.listener) return currentSettings
  }
  return builtIn.settings()
}
