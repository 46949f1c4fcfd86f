// Restores the receipts of a node, and follows their messages. It runs before the sessions are restored, because these
// may end at once.
import { Context, Effect, Layer } from "effect"
import { decide } from "../../manage/feature/Deciders.ts"
import { addHooks } from "../../manage/feature/Extension.ts"
import { observe } from "../../manage/feature/observe.ts"
import { parts } from "../../manage/feature/parts.ts"
import { gauge } from "../../metrics/Family.ts"
import { receiptKind, recordState } from "../../store/StoredState.ts"
import { Outcomes } from "./Outcomes.ts"
import { Publishers } from "./Publishers.ts"
import { Receipts } from "./Receipts.ts"
import { ReceiptsService } from "./ReceiptsService.ts"
import { Denials } from "./replies/Denials.ts"
import { sessionIdOfRequest, userNameOf } from "./Requester.ts"
import { Tracker } from "./Tracker.ts"
import { Turns } from "./Turns.ts"

export const layer = Layer.effectContext(Effect.gen(function* () {
  const node = yield* parts(
    "authentication",
    "bans",
    "builtIn",
    "counters",
    "currentSettings",
    "engine",
    "groups",
    "isStillSuperuser",
    "journal",
    "leaks",
    "ledger",
    "log",
    "losses",
    "ownerRates",
    "reads",
    "removals",
    "rewriter",
    "router",
    "rules",
    "scheduler",
    "sessions",
    "tenants",
    "topics",
    "wheel"
  )
  const { scheduler } = node
  const receipts = new Receipts(node)
  const tracker = new Tracker(receipts, node)
  const publishers = new Publishers(receipts, node)
  const outcomes = new Outcomes(receipts, node)
  receipts.onSettled = (receipt) => outcomes.tell(receipt)
  yield* recordState(node, { [receiptKind]: receipts.stored.load }).restore
  for (const receipt of receipts.stored.takeRestored()) {
    receipts.enter(receipt)
    tracker.restored(receipt)
  }
  const denials = new Denials(node)
  yield* observe(tracker)
  yield* observe(denials)
  yield* decide("receipts", publishers)
  yield* addHooks({
    apply: (_, change) => Effect.sync(() => void (change !== undefined && receipts.lookAgain(scheduler.now))),
    onReady: () =>
      Effect.sync(() => {
        tracker.checkSessions()
        receipts.start()
      }),
    metrics: () => [
      gauge("receipts_bytes", "Estimated memory of the receipts, which receipts.max_bytes limits.", receipts.bytes)
    ],
    sweep: (sweep) =>
      sweep.each(
        [...receipts.all.values()],
        ({ publishedAt, request }) =>
          request !== undefined &&
          sweep.target.hasOwn(sessionIdOfRequest(request), userNameOf(request), () => publishedAt),
        (receipt) => {
          sweep.count("receipts")
          if (sweep.deletes) receipts.remove(receipt)
        }
      )
  })
  return Context.make(ReceiptsService, { node, receipts, publishers, denials, turns: new Turns() })
}))
