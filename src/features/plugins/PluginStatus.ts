// The status of one plugin of this node, for the management API and the metrics.
import type { Hook } from "./calls.ts"

/**
 * "running"; "off" = a hook has failed too often and pauses; "unloaded" = an administrator has stopped it; "faulty" = its file cannot be
 * loaded.
 */
export type PluginState = "running" | "off" | "unloaded" | "faulty"

export const pluginResults = ["passed", "changed", "dropped", "refused", "failed", "late"] as const
export type PluginResult = (typeof pluginResults)[number]
export type PluginTally = { [Result in PluginResult]: number }

export const newTally = (): PluginTally => ({ passed: 0, changed: 0, dropped: 0, refused: 0, failed: 0, late: 0 })

export interface PluginStatus {
  readonly name: string
  readonly version: string
  readonly description: string
  readonly state: PluginState
  /** Why it does not run, which hook fails, or why the new version of its file is not in use. "" = all is well. */
  readonly reason: string
  readonly inProcess: boolean
  /** For a faulty plugin, these two say what the broker refuses in its place. */
  readonly topics: ReadonlyArray<string>
  readonly hooks: ReadonlyArray<Hook>
  readonly results: Readonly<PluginTally>
}
