// Gives this node's alerts to another node that has a channel. That loads the notifier here too.
import { Effect, Layer } from "effect"
import { ownCluster } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { NotifierService } from "./NotifierService.ts"
import { viewRequest } from "./viewRequest.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const { requests } = yield* ownCluster
  const node = yield* parts("extensions", "isClosing")
  const extension = node.extensions.of(NotifierService)
  const run = Effect.runPromiseWith(yield* Effect.context<never>())
  requests.serve(viewRequest, async (view, { peer }) => {
    if (extension.hooks === undefined && !node.isClosing) await run(Effect.andThen(extension.load, extension.renew))
    const notifier = node.extensions.get(NotifierService)
    if (notifier === undefined) throw new Error("the node stops")
    return notifier.exchange(peer, view)
  })
}))
