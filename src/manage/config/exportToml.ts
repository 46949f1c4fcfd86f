// Writes the stored settings as a settings file. Pure.
// A broker with this file and the same store has the same settings. So a line with a secret is a comment, which leaves
// the stored secret in force.
import { Result } from "effect"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { settingsTree, treeToToml } from "../../config/renderSettings.ts"
import { assignmentSource, mergeTrees, type Tree, valueAt } from "../../config/SettingsSource.ts"
import { hidden } from "../../config/shownAddress.ts"
import { settingAt } from "../../config/stored/keys.ts"
import type { Revision, StoredValues } from "../../config/stored/Revision.ts"
import { shownValue } from "../../config/stored/shownValues.ts"
import { keepsWebSocket, storedSource, valuesInEffect, withStored } from "../../config/stored/withStored.ts"

export const exportToml = (base: LoadedSettings, { number, values }: Revision): string => {
  const shown = new Map([...values].map(([key, value]) => [key, shownValue(key, value)]))
  const withWebSocket: StoredValues = keepsWebSocket(base, values) && !values.has("listeners.ws.enabled")
    ? new Map([...shown, ["listeners.ws.enabled", true]])
    : shown
  const { tree } = storedSource(withWebSocket)
  const lines = treeToToml(mergeTrees(tree, wholePaths(base, values))).trimEnd().split("\n")
  const hasSecret = (line: string) => line.includes(hidden)
  return [
    `# The stored settings of revision ${number}.`,
    ...(lines.some(hasSecret) ? ["# Lines with a secret are comments. Fill them in, or leave these keys stored."] : []),
    "",
    ...lines.map((line) => hasSecret(line) ? `# ${line}` : line)
  ].join("\n").trimEnd() + "\n"
}

/** A stored path begins in the folder `files` of the data directory. A path in a settings file does not. */
const wholePaths = (base: LoadedSettings, values: StoredValues): Tree => {
  const loaded = withStored(base, values)
  if (Result.isFailure(loaded)) return {}
  const tree = settingsTree(loaded.success.settings)
  return assignmentSource([...valuesInEffect(base, values).keys()].flatMap((key) => {
    const [use, path] = [settingAt(key)?.codec.use, key.split(".")]
    return use !== undefined && "mapPaths" in use ? [{ path, value: valueAt(tree, path), origin: "" }] : []
  })).tree
}
