// The key by which others find the bridges of a node. It loads no code.
import { Context } from "effect"
import type { Bridges } from "./Bridges.ts"

export class BridgesService extends Context.Service<BridgesService, Bridges>()("emqttd/Bridges") {}
