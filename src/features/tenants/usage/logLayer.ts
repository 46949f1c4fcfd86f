// Opens the usage records of a node, for the first tenant or the first request.
import { Effect, Layer } from "effect"
import { parts } from "../../../manage/feature/parts.ts"
import { UsageLog } from "./UsageLog.ts"
import { UsageLogService } from "./UsageLogService.ts"

export const layer = Layer.effect(UsageLogService)(
  Effect.map(parts("currentSettings", "engine", "journal", "log", "losses"), (node) => new UsageLog(node))
)
