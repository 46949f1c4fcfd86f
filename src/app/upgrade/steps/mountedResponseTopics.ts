// `mount_response_topic` is on by default. A service that adds the mount point itself would add it a second time.
import { Effect } from "effect"
import type { UpgradeStep } from "../../../manage/upgrade/UpgradeStep.ts"
import { responseTopicDecision } from "../../../manage/upgrade/responseTopicDecision.ts"

export const mountedResponseTopics: UpgradeStep = {
  name: "mounted_response_topics",
  find: ({ loaded }) => {
    const mounted = loaded.settings.listeners.filter(({ enabled, mountpoint }) => enabled && mountpoint !== "")
    const keys = mounted.map(({ name }) => ["listeners", name, "mount_response_topic"])
    return Effect.succeed(responseTopicDecision(loaded, keys, "the mount point"))
  }
}
