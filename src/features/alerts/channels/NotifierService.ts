// The key by which others find the notifier of a node. It loads no code.
import { Context } from "effect"
import type { Notifier } from "./Notifier.ts"

export class NotifierService extends Context.Service<NotifierService, Notifier>()("emqttd/Notifier") {}
