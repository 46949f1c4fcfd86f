// The settings that an installation had under its former release. Those in force lack each stored table with an error.
import { Effect, Result } from "effect"
import { originIn } from "../../../config/SettingsSource.ts"
import { storedSettingsMode, withStored } from "../../../config/stored/withStored.ts"
import { readLatestRevision } from "../../../manage/config/stored/Revisions.ts"
import type { Installation } from "../../../manage/upgrade/UpgradeStep.ts"

export const intendedSettings = Effect.fnUntraced(function* ({ loaded, store }: Installation) {
  if (store === undefined || storedSettingsMode(loaded) !== "on") return loaded
  const { values } = yield* readLatestRevision(store)
  const base = { ...loaded, originOf: originIn(loaded.sources) }
  return Result.getOrElse(withStored(base, values, { isPart: true }), () => loaded)
})
