// The address filter and the client certificates of an MQTT listener also hold for its users over HTTP.
import { Effect } from "effect"
import { unknownAddress } from "../../../base/platform/Tcp.ts"
import { enabledHttpListeners } from "../../../config/httpListeners.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { Choice, UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { isListenerChosen, isOnlyLocal, usersMayCall, whyNoUsers } from "../../../manage/web/usersOverHttp.ts"

const local = "127.0.0.1"

/** An operator who has chosen a listener wants its filter. Then only the loss of all users needs a decision. */
const lossOf = (settings: Settings, isChosen: boolean): string | undefined => {
  const http = enabledHttpListeners(settings)
  if (http.length === 0 || !usersMayCall(settings)) return undefined
  const isExposed = http.some((one) => !isOnlyLocal(one) || one.proxyProtocol || one.trustForwardedFor)
  const ofLocal = whyNoUsers(settings, isChosen, local)
  if (!isExposed) return ofLocal
  if (!isChosen) return ofLocal ?? whyNoUsers(settings, false, unknownAddress)
  const named = settings.listeners.find(({ name }) => name === settings.http.usersOf)
  return named?.clientCertificate === "required" ? ofLocal : undefined
}

const withUsersOf = (settings: Settings, usersOf: string): Settings => ({
  ...settings,
  http: { ...settings.http, usersOf }
})

const choicesFor = (settings: Settings): ReadonlyArray<Choice> => [
  { line: `http.users_of = ""`, effect: "only API keys work over HTTP" },
  ...settings.listeners
    .filter(({ enabled, name }) => enabled || name === settings.http.usersOf)
    .filter(({ name }) => lossOf(withUsersOf(settings, name), true) === undefined)
    .map(({ name }) => ({
      line: `http.users_of = "${name}"`,
      effect: `passwords work over HTTP without a certificate, within allow and deny of the listener ${name}`
    }))
]

export const httpUsers: UpgradeStep = {
  name: "http_users",
  find: ({ loaded }) =>
    Effect.sync(() => {
      const reason = lossOf(loaded.settings, isListenerChosen(loaded))
      return reason === undefined ? undefined : {
        loss: `MQTT users who publish or subscribe over HTTP can now be refused there, as over MQTT: ${reason}.`,
        choices: choicesFor(loaded.settings)
      }
    })
}
