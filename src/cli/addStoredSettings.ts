// Adds the stored settings for commands that work without a broker, such as `check`, `config dump` and `bridge test`.
// An error of the store or of stored settings is only a warning. So `emqttd check && emqttd` still starts a broker that
// can be repaired.
import { Console, Effect } from "effect"
import { usableOnDisk } from "../app/settings/storedOnDisk.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import { errorLine } from "../config/stored/withStored.ts"
import { insteadOfLatest } from "../manage/config/stored/usableSettings.ts"

const warn = (line: string) => Console.error(`warning: ${line}`)

export const addStoredSettings = (base: LoadedSettings): Effect.Effect<LoadedSettings> =>
  Effect.matchEffect(usableOnDisk(base), {
    onFailure: ({ message }) => Effect.as(warn(`the stored settings are left out: ${message}`), base),
    onSuccess: Effect.fnUntraced(function* (usable) {
      for (const error of usable.errors) yield* warn(`stored settings: ${errorLine(error)}`)
      if (usable.errors.length > 0) yield* warn(`the broker starts nevertheless. ${insteadOfLatest(usable)}`)
      return usable.loaded
    })
  })
