// The key by which others find the bridges of a node. It loads no code.
import type { Bridges } from "./Bridges.ts"
import { Context } from "effect"

export class BridgesService extends Context.Service<BridgesService, Bridges>()("emqttd/Bridges") {}
