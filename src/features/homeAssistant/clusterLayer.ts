// Gives this node's report to the node that announces the entities.
import { Effect, Layer } from "effect"
import { ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { EntitiesService } from "./EntitiesService.ts"
import { reportRequest } from "./reportRequest.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const { requests } = yield* ownCluster
  const { extensions } = yield* parts("extensions")
  const run = Effect.runPromiseWith(yield* Effect.context<never>())
  requests.serve(reportRequest, async () => (await run(extensions.load(EntitiesService))).report())
}))
