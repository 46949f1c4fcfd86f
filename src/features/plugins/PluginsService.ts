// The key by which others find the plugins of a node. It loads no code.
import { Context } from "effect"
import type { Plugins } from "./Plugins.ts"

export class PluginsService extends Context.Service<PluginsService, Plugins>()("emqttd/Plugins") {}
