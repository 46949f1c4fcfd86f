// `[shared]`: how a shared subscription chooses the subscriber for a message.
import { choice } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

const strategies = choice(["random", "round_robin", "sticky", "hash_clientid", "hash_topic", "local"])

export const shared = section({
  isLive: true,
  fields: {
    strategy: setting("strategy", strategies, "round_robin", "uniform")`
      How the broker chooses the member of a shared subscription for a message: "round_robin", "random", "sticky" (the
      same member as long as it is connected), "hash_clientid" (by publisher), "hash_topic" (by topic, which keeps the
      messages of a topic in order) or "local" (members on this node first).`
  }
})

export type SharedSettings = typeof shared.defaults
export type SharedStrategy = SharedSettings["strategy"]
