// The key by which others find the usage records of a node. It loads no code.
import type { UsageLog } from "./UsageLog.ts"
import { Context } from "effect"

export class UsageLogService extends Context.Service<UsageLogService, UsageLog>()("emqttd/UsageLog") {}
