// The key by which others find the watches of a node. It loads no code.
import { Context } from "effect"
import type { Watcher } from "./Watcher.ts"

export class WatcherService extends Context.Service<WatcherService, Watcher>()("emqttd/Watcher") {}
