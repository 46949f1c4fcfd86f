// Runs the Kafka sources of a node, while it serves clients. Their dead letters are among those of the message rules.
import { Effect, Layer } from "effect"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { lockReason } from "../../../store/Losses.ts"
import { MessageRulesService } from "../../messageRules/index.ts"
import { checks } from "../checks.ts"
import { kafkaSourceFamilies } from "../metrics.ts"
import { checkpointKind } from "./Checkpoint.ts"
import { KafkaSources } from "./KafkaSources.ts"
import { KafkaSourcesService } from "./KafkaSourcesService.ts"

export const layer = Layer.effect(KafkaSourcesService)(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "catchUp",
    "counters",
    "currentSettings",
    "extensions",
    "journal",
    "log",
    "losses",
    "memory",
    "monitor",
    "overload",
    "placement",
    "publish",
    "retainer",
    "rewriter",
    "router",
    "scheduler",
    "topics"
  )
  const { deadLetters } = yield* node.extensions.load(MessageRulesService)
  let servingSince: number | undefined
  const sources = yield* KafkaSources.prepare({
    core: node,
    placement: node.placement?.("kafka sources"),
    deadLetters,
    checkpoints: node.builtIn.records.of(checkpointKind),
    isMemoryHigh: () => node.overload.isMemoryHigh,
    servingSince: () => servingSince,
    closedBecause: () =>
      node.losses.isLocked ? lockReason : servingSince === undefined ? undefined : node.catchUp.closedBecause
  })
  const serve = (since: number | undefined) =>
    Effect.suspend(() => {
      servingSince = since
      return sources.place
    })
  node.monitor.add(sources, checks)
  yield* addHooks({
    apply: (settings) => sources.apply(settings),
    onReady: serve,
    setAside: () => sources.setAside(),
    metrics: () => kafkaSourceFamilies(sources.list()),
    // The sources commit their offsets while subscribers can still get their messages.
    beforeStop: serve(undefined)
  })
  return sources
}))
