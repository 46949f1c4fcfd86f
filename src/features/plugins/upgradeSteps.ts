// The upgrade steps of plugins. A plugin that does not load needs none, because `emqttd check` fails for it anyway.
import { Effect } from "effect"
import { readFile } from "node:fs/promises"
import { enabledHttpListeners } from "../../config/httpListeners.ts"
import type { Installation, UpgradeStep } from "../../manage/upgrade/UpgradeStep.ts"
import { isListenerChosen, usersMayCall } from "../../manage/web/usersOverHttp.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { alertRecordKind } from "../../store/StoredState.ts"
import { alertCodec } from "../alerts/index.ts"
import { pluginDown, pluginFailing } from "./alerts.ts"
import { findPlugins } from "./pluginFiles.ts"

const filesOf = ({ loaded }: Installation) =>
  findPlugins(loaded.settings.plugins.directory).pipe(
    Effect.map(({ files }) => [...files]),
    Effect.orElseSucceed(() => [])
  )

/** The history of alerts names the plugins that have failed or were late. */
const failingPlugins = Effect.fnUntraced(function* (installation: Installation) {
  const names = (yield* filesOf(installation)).map(([name]) => name)
  const failing = new Set<string>()
  yield* eachRecord(names.length === 0 ? undefined : installation.store, alertRecordKind, ({ key, value }) => {
    const alert = alertCodec.decode(key, value)
    if (alert?.kind === pluginFailing.name || alert?.kind === pluginDown.name) failing.add(alert.subject)
  })
  return names.filter((name) => failing.has(name))
})

const policyStep = (key: "on_failure" | "on_timeout", when: string): UpgradeStep => ({
  name: `plugins_${key}`,
  find: Effect.fnUntraced(function* (installation) {
    const isSet = (name: string) => installation.loaded.originOf(["plugins", name]) !== undefined
    // A call that was late under the former default limit says nothing about the longer one.
    if (isSet(key) || (key === "on_timeout" && !isSet("time_limit"))) return undefined
    const names = yield* failingPlugins(installation)
    return names.length === 0 ? undefined : {
      loss: `Clients and messages are now refused when a plugin ${when}, and these have had no result before: ${
        names.join(", ")
      }.`,
      choices: [
        { line: `plugins.${key} = "auto"`, effect: "refuses them; write it just before the restart" },
        { line: `plugins.${key} = "pass"`, effect: "admits them unchecked" }
      ]
    }
  })
})

/** It searches the text of each file, because a step must not run the operator's code. */
const onConnectOverHttp: UpgradeStep = {
  name: "plugins_on_connect_over_http",
  find: Effect.fnUntraced(function* (installation) {
    const { loaded, loaded: { settings } } = installation
    const { usersOf } = settings.http
    if (isListenerChosen(loaded) || enabledHttpListeners(settings).length === 0 || !usersMayCall(settings)) return
    // These plugins are asked already.
    if (settings.tenants.fromPlugins.includes(usersOf)) return
    const asked = yield* Effect.filter(
      yield* filesOf(installation),
      ([, file]) => Effect.promise(() => readFile(file, "utf8").then((text) => text.includes("onConnect"), () => false))
    )
    return asked.length === 0 ? undefined : {
      loss: `MQTT users who publish or subscribe over HTTP now have to pass onConnect of these plugins, with the ` +
        `client ID http:NAME: ${asked.map(([name]) => name).join(", ")}.`,
      choices: [
        { line: `http.users_of = "${usersOf}"`, effect: "the plugins decide about them" },
        { line: `http.users_of = ""`, effect: "only API keys work over HTTP" }
      ]
    }
  })
}

export const upgradeSteps: ReadonlyArray<UpgradeStep> = [
  policyStep("on_failure", "fails"),
  policyStep("on_timeout", "is late"),
  onConnectOverHttp
]
