// Settings for a broker in this process that takes stored settings, as in `startHttpBroker(fromToml())`.
import { Effect, FileSystem } from "effect"
import { loadSettings } from "../../src/app/settings/catalog.ts"
import type { LoadedSettings } from "../../src/config/loadSettings.ts"
import type { Settings } from "../../src/config/Settings.ts"

/**
 * `toml` is the file emqttd.toml. Flags give the broker its data directory and free ports on the loopback address.
 * `flags` adds to them, or replaces them.
 */
export const fromToml =
  (toml = "", flags: Readonly<Record<string, string>> = {}) => ({ node }: Settings): LoadedSettings => {
    const all = {
      "node.data_dir": node.dataDir,
      "listeners.tcp.address": "127.0.0.1",
      "listeners.tcp.port": "0",
      "http.port": "0",
      ...flags
    }
    return Effect.runSync(
      loadSettings({
        file: "emqttd.toml",
        environment: {},
        flags: Object.entries(all).map(([key, value]) => ({ path: key.split("."), value, origin: `--set ${key}` }))
      }).pipe(Effect.provide(FileSystem.layerNoop({ readFile: () => Effect.succeed(Buffer.from(toml)) })))
    )
  }
