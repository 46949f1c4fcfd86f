// Finds the upgrade steps that wait for a decision. `emqttd check` and the broker's alert both call this.
import { Effect } from "effect"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Decision, Installation } from "../../manage/upgrade/UpgradeStep.ts"
import type { StepNames } from "./UpgradeRecord.ts"
import { upgradeSteps } from "./upgradeSteps.ts"

export interface OpenStep extends Decision {
  readonly name: string
}

/** A step is open if one of the stores makes it so. */
export const openSteps = Effect.fnUntraced(function* (
  names: StepNames,
  loaded: LoadedSettings,
  stores: ReadonlyArray<Installation["store"]>
) {
  const open: Array<OpenStep> = []
  for (const { find, name } of yield* Effect.promise(upgradeSteps)) {
    if (names !== "all" && !names.includes(name)) continue
    for (const store of stores) {
      const decision = yield* find({ loaded, store })
      if (decision === undefined) continue
      open.push({ name, ...decision })
      break
    }
  }
  return open
})
