// The key by which others find the message rules of a node. It loads no code.
import { Context } from "effect"
import type { MessageRules } from "./MessageRules.ts"

export class MessageRulesService extends Context.Service<MessageRulesService, MessageRules>()("emqttd/MessageRules") {}
