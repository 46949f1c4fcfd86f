// The function of the program around the library. It is asked before the plugins of the settings.
import { Context } from "effect"
import type { PluginHost } from "./HostedPlugin.ts"

export const ProgramPlugin = Context.Reference<PluginHost | undefined>("emqttd/ProgramPlugin", {
  defaultValue: () => undefined
})
