// Loads settings from a text, with nothing but the defaults under it.
import { Effect, FileSystem } from "effect"
import { loadSettings } from "../../src/app/settings/catalog.ts"
import type { LoadedSettings } from "../../src/config/loadSettings.ts"

export const loadToml = (toml: string): LoadedSettings =>
  Effect.runSync(
    loadSettings({ file: "emqttd.toml", environment: {} })
      .pipe(Effect.provide(FileSystem.layerNoop({ readFile: () => Effect.succeed(Buffer.from(toml)) })))
  )
