// The key by which the handlers find the traces of a node. It loads no code.
import { Context } from "effect"
import type { Tracer } from "./Tracer.ts"

export class TracerService extends Context.Service<TracerService, Tracer>()("emqttd/Tracer") {}
