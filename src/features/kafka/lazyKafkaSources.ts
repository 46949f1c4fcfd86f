// The extension of Kafka sources, and their place in the start and the stop of a broker.
import { Effect } from "effect"
import type { Placement } from "../bridges/Bridges.ts"
import { checkpointKind } from "./source/Checkpoint.ts"
import type { KafkaSources } from "./source/KafkaSources.ts"
import { LazyExtension } from "../../manage/feature/Extension.ts"
import { kafkaSourceFamilies } from "./metrics.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import type { MessageRules } from "../messageRules/MessageRules.ts"
import { invariant } from "../../base/std/invariant.ts"
import { lockReason } from "../../store/Losses.ts"
import type { Shutdown } from "../../app/Shutdown.ts"
import type { Core, CoreParts } from "../../app/startCore.ts"

export const lazyKafkaSources = Effect.fnUntraced(function* (
  { access, store: { losses } }: CoreParts,
  { overload, services }: Core,
  messageRules: LazyExtension<MessageRules>,
  placement: Placement | undefined
) {
  let serving: ManagedNode | undefined
  const extension = yield* LazyExtension.make<KafkaSources>({
    noun: "kafka source",
    isNeeded: ({ kafka_sources }) => kafka_sources.length > 0,
    prepare: Effect.flatMap(Effect.promise(() => import("./source/KafkaSources.ts")), ({ KafkaSources }) => {
      invariant(messageRules.current !== undefined, "the message rules are loaded before Kafka sources")
      return KafkaSources.prepare({
        services,
        placement,
        deadLetters: messageRules.current.deadLetters,
        checkpoints: access.builtIn.records.of(checkpointKind),
        isMemoryHigh: () => overload.isMemoryHigh,
        isServing: () => serving !== undefined,
        closedBecause: () => losses.isLocked ? lockReason : serving?.catchUp.closedBecause
      })
    }),
    metrics: (sources) => kafkaSourceFamilies(sources.list())
  })
  const serve = (node: ManagedNode | undefined) =>
    Effect.suspend(() => {
      serving = node
      return extension.current?.place ?? Effect.void
    })
  const start = (node: ManagedNode, shutdown: Shutdown) =>
    Effect.suspend(() => {
      shutdown.stopSources.set(serve(undefined))
      return shutdown.isAnnounced ? Effect.void : serve(node)
    })
  return { extension, start }
})
