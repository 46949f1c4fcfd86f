// Connects the receipts of a node with those of the other members, and hands them over when it leaves.
import { Effect, Layer } from "effect"
import { addHooks, ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { upkeepFailed } from "../../metrics/generalAlerts.ts"
import { serveQuestions } from "./questions.ts"
import { receiptsOn } from "./ReceiptsService.ts"
import { ReceiptSync } from "./ReceiptSync.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const cluster = yield* ownCluster
  const own = receiptsOn(yield* parts("extensions"))
  const { node } = own
  const sync = own.sync = own.receipts.others = new ReceiptSync(own.receipts, node, cluster)
  serveQuestions(own, cluster)
  const changed = () => sync.membersChanged()
  cluster.cluster.add({ linkUp: changed })
  cluster.membership.listen({
    // A member that leaves by itself still has its link, and hands its receipts over.
    memberChanged: (name, status) =>
      void ((status === "forgotten" || (status === "left" && !sync.isLinked(name))) && changed())
  })
  yield* addHooks({
    afterHandOvers: (receivers) =>
      Effect.catch(
        sync.handOver(receivers),
        ({ message: reason }) =>
          Effect.sync(() => node.log.warning("cluster: receipts are not handed over", { reason }, upkeepFailed))
      )
  })
}))
