// A broker in this process with plugins, whose files the test writes.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { Settings } from "../../../src/config/Settings.ts"
import type { PluginStatus } from "../../../src/features/plugins/PluginStatus.ts"
import type { PluginSettings, PluginsSettings } from "../../../src/features/plugins/settings/plugins.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { PluginsService } from "../../../src/features/plugins/PluginsService.ts"

export interface PluginBroker extends InnerBroker {
  readonly directory: string
  readonly write: (file: string, text: string) => void
  readonly status: (name: string) => PluginStatus
}

export interface PluginSetup {
  /** The text of each file by its name. */
  readonly files: Readonly<Record<string, string>>
  readonly plugins?: Partial<PluginsSettings>
  readonly own?: ReadonlyArray<PluginSettings>
  readonly change?: (settings: Settings) => Settings
}

/** A machine with much to do must not make a plugin late, unless the test is about that. */
const patientMillis = 30_000

export const withPlugins = async (
  { change = (same) => same, files, own = [], plugins }: PluginSetup,
  run: (at: PluginBroker) => Promise<void>
): Promise<void> => {
  const directory = mkdtempSync(join(tmpdir(), "emqttd-plugins-"))
  const write = (file: string, text: string) => writeFileSync(join(directory, file), text)
  for (const [file, text] of Object.entries(files)) write(file, text)
  try {
    const inner = await startInnerBroker((settings) =>
      change({
        ...settings,
        plugins: { ...settings.plugins, directory, timeLimitMillis: patientMillis, ...plugins },
        plugin_settings: own
      })
    )
    const status = (name: string): PluginStatus => {
      const found = inner.broker.extensions.get(PluginsService)?.list().find((one) => one.name === name)
      if (found === undefined) throw new Error(`no plugin ${name}`)
      return found
    }
    try {
      await run({ ...inner, directory, write, status })
    } finally {
      await inner.stop()
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

export const inProcess = (name: string): PluginSettings => ({ name, inProcess: true, values: {} })
