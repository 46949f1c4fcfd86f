// The key by which others find the entities of a node. It loads no code.
import { Context } from "effect"
import type { Entities } from "./Entities.ts"

export class EntitiesService extends Context.Service<EntitiesService, Entities>()("emqttd/Entities") {}
