// The key by which others find the usage records of a node. It loads no code.
import { Context } from "effect"
import type { UsageLog } from "./UsageLog.ts"

export class UsageLogService extends Context.Service<UsageLogService, UsageLog>()("emqttd/UsageLog") {}
