// Raises an alert for each open upgrade step, and records the steps that have ended. A step that has ended does not
// return, so a later change of the settings is treated as on a new installation.
import { Effect } from "effect"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { upgradeStepOpen } from "../../manage/upgrade/alerts.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import type { Journal } from "../../store/Journal.ts"
import type { OpenStep } from "./openSteps.ts"
import { readStepNames, type StepNames, upgradeRecord } from "./UpgradeRecord.ts"

const save = (journal: Journal, open: ReadonlyArray<string>): void => {
  const { key, kind, value } = upgradeRecord(open)
  journal.putRecordLazily(kind, key, value)
}

/** Has to run before the first commit, so that the first data of a new store come with the record. */
export const noteInstallation = Effect.fnUntraced(function* (
  { currentSettings, engine, journal }: Parts<"currentSettings" | "engine" | "journal">
) {
  if (engine === undefined || currentSettings.node.worker > 1) return []
  // The restore reads the same rows next, and reports those that cannot be read.
  const names = yield* Effect.catchDefect(readStepNames(engine), () => Effect.succeed("all" as const))
  if (names === undefined) save(journal, [])
  return names ?? []
})

const findingOf = ({ choices, loss, name }: OpenStep): Finding => ({
  kind: upgradeStepOpen,
  subject: name,
  message: `${loss} Choose one: ${choices.map(({ effect, line }) => `${line} (${effect})`).join("; or ")}`
})

export const followUpgrade = (node: Parts<"engine" | "journal" | "monitor" | "nodeSettings">, atStart: StepNames) => {
  const { engine, journal, monitor, nodeSettings } = node
  let names = atStart
  let probed = nodeSettings.inForce
  const probe = Effect.fnUntraced(
    function* () {
      probed = nodeSettings.inForce
      if (names.length === 0) return []
      const { openSteps } = yield* Effect.promise(() => import("./openSteps.ts"))
      const open = yield* openSteps(names, probed.loaded, [engine])
      // Settings that stand in for the latest revision say nothing about the operator's decisions.
      if (nodeSettings.errors.length === 0 && (names === "all" || open.length < names.length)) {
        names = open.map(({ name }) => name)
        save(journal, names)
      }
      return open.map(findingOf)
    },
    Effect.catch(({ message }) =>
      Effect.succeed([{ kind: upgradeStepOpen, subject: "store", message: `The steps are not checked: ${message}` }])
    )
  )
  monitor.add(undefined, [{
    kinds: [upgradeStepOpen],
    probe,
    isDue: () => names.length > 0 && probed !== nodeSettings.inForce
  }])
}
