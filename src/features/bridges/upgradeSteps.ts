// `map_response_topic` is on by default. A service that changes the prefix itself would change it a second time.
import { Effect } from "effect"
import { responseTopicDecision } from "../../manage/upgrade/responseTopicDecision.ts"
import type { UpgradeStep } from "../../manage/upgrade/UpgradeStep.ts"
import type { BridgeSettings } from "./settings/bridges.ts"

/** Without an incoming topic, a bridge carries either no request or no reply. */
const mapsReplies = ({ protocol, topics }: BridgeSettings): boolean =>
  protocol !== "3.1.1" &&
  topics.some(({ direction, localPrefix, remotePrefix }) => direction !== "out" && localPrefix + remotePrefix !== "")

export const upgradeSteps: ReadonlyArray<UpgradeStep> = [{
  name: "bridged_response_topics",
  find: ({ loaded }) => {
    const keys = loaded.settings.bridges.filter(mapsReplies).map(({ name }) => ["bridges", name, "map_response_topic"])
    return Effect.succeed(responseTopicDecision(loaded, keys, "the prefix of its bridge"))
  }
}]
