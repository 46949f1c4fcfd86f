// Records the usage of the tenants.
import { parts } from "../../../manage/feature/parts.ts"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { Effect, Layer } from "effect"
import { UsageLogService } from "./UsageLogService.ts"
import { recordUsage } from "./UsageRecorder.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "clusteredNode",
    "currentSettings",
    "extensions",
    "monitor",
    "services",
    "sessions"
  )
  const recorder = yield* recordUsage(node, yield* node.extensions.load(UsageLogService))
  yield* addHooks({ onStop: () => recorder.sample() })
}))
