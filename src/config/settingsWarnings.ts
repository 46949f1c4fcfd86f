// The warnings that follow from the values of the settings, wherever these come from.
import { bridgeWarnings } from "./bridgeWarnings.ts"
import { clusterWarnings } from "./clusterErrors.ts"
import { databaseWarnings } from "./database/databasesIn.ts"
import type { Settings } from "./Settings.ts"

export const settingsWarnings = (settings: Settings): ReadonlyArray<string> => [
  ...bridgeWarnings(settings),
  ...clusterWarnings(settings),
  ...databaseWarnings(settings)
]
