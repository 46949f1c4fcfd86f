// `emqttd config dump`: prints the settings that the broker would use, in the form of a configuration file.
import { Console, type Effect } from "effect"
import type { LoadedSettings } from "../config/loadSettings.ts"
import { renderJson, renderToml } from "../config/renderSettings.ts"

export const configDump = ({ settings }: LoadedSettings, asJson: boolean): Effect.Effect<void> =>
  Console.log((asJson ? renderJson(settings) : renderToml(settings)).trimEnd())
