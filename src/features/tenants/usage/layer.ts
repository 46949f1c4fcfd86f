// Records the usage of the tenants.
import { Effect, Layer } from "effect"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { UsageLogService } from "./UsageLogService.ts"
import { recordUsage } from "./UsageRecorder.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "clusteredNode",
    "currentSettings",
    "extensions",
    "journal",
    "ledger",
    "log",
    "monitor",
    "scheduler",
    "sessions",
    "streams",
    "tallies"
  )
  const recorder = yield* recordUsage(node, yield* node.extensions.load(UsageLogService))
  yield* addHooks({ onStop: () => recorder.sample() })
}))
