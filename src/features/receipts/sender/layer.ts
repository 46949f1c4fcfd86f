// Puts the verified sender into `publish` while the settings name topics for it.
import { Effect, Layer } from "effect"
import type { Settings } from "../../../config/Settings.ts"
import { decider } from "../../../manage/feature/Deciders.ts"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { verifiesSenders } from "../settings.ts"
import { VerifiedSenders } from "./VerifiedSenders.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts("currentSettings")
  const setSender = yield* decider("sender")
  const apply = (settings: Settings) =>
    Effect.sync(() => setSender(verifiesSenders(settings) ? new VerifiedSenders(settings.receipts).stamp : null))
  // Restored sessions publish their wills before the first call of the hook `apply`.
  yield* apply(node.currentSettings)
  yield* addHooks({ apply })
}))
