// Runs the bridges of a node.
import { Effect, Layer } from "effect"
import { BridgeSession } from "../../broker/session/bridges/BridgeSession.ts"
import { addHooks } from "../../manage/feature/Extension.ts"
import { observe } from "../../manage/feature/observe.ts"
import { parts } from "../../manage/feature/parts.ts"
import { Bridges } from "./Bridges.ts"
import { BridgesService } from "./BridgesService.ts"
import { checks } from "./checks.ts"
import { bridgeFamilies, bridgeSample } from "./metrics.ts"

export const layer = Layer.effect(BridgesService)(Effect.gen(function* () {
  const node = yield* parts(
    "arena",
    "counters",
    "currentSettings",
    "identity",
    "journal",
    "log",
    "memory",
    "monitor",
    "placement",
    "retainer",
    "scheduler",
    "sessions",
    "supervise",
    "sys",
    "topics",
    "wheel",
    "zoneDrops",
    "zoneOf"
  )
  const bridges = yield* Bridges.prepare(node, {
    identity: node.identity,
    placement: node.placement?.("bridges"),
    onState: node.sys.bridgeChanged
  })
  node.monitor.add(bridges, checks)
  yield* observe({
    messageAccepted: (message) => {
      const retained = message.retain ? node.retainer.get(message.topic) : undefined
      if (retained !== undefined) bridges.onReplaced(retained, message)
    }
  })
  yield* addHooks({
    apply: (settings) => bridges.apply(settings),
    onStop: () => {
      for (const session of node.sessions.ofBridgesAndRules()) if (session instanceof BridgeSession) session.onStop()
    },
    beforeMetrics: Effect.suspend(() => bridges.readWaiting),
    samples: () => bridges.list().map(bridgeSample),
    metrics: () => bridgeFamilies(bridges.list())
  })
  return bridges
}))
