// `[access]`: which clients may connect without a user name.
import { choice, isTopicFilter, textList } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const access = section({
  isLive: true,
  fields: {
    anonymous: setting("anonymous", choice(["loopback", "anywhere", "nowhere"]), "loopback", "uniform")`
      Which clients may connect without a user name, if authentication.links has "anonymous": "loopback" (clients on
      this machine), "anywhere" or "nowhere". Others get CONNACK 0x87 Not authorized (3.x: 5), and the log says so. If
      this node does not check user names at all, it accepts any name that a client sends (docs/authentication.md).
      On a network that you do not control, "anywhere" lets everybody use the broker.`,
    refusedSubscriptions: setting("refused_subscriptions", textList("topic filters", isTopicFilter), [], "uniform")`
      Topic filters to which no client may subscribe. They are compared as text: ["#"] rejects "#" but not "a/#". The
      response is SUBACK 0x80 in all versions.`
  }
})

export type AccessSettings = typeof access.defaults
export type AnonymousAccess = AccessSettings["anonymous"]
