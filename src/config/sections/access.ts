// `[access]`: which clients may connect without a user name.
import type { Fields } from "../table.ts"
import { choice, isTopicFilter, textList } from "../settingCodecs.ts"

export type AnonymousAccess = "loopback" | "anywhere" | "nowhere"

export interface AccessSettings {
  /**
   * Which clients may connect without a user name. Others get CONNACK 0x87 Not authorized (3.x: 5), and the log names
   * this setting.
   */
  readonly anonymous: AnonymousAccess
  /**
   * Topic filters to which no client may subscribe. They are compared as text. The answer is SUBACK 0x80 in all
   * versions.
   */
  readonly refusedSubscriptions: ReadonlyArray<string>
}

export const accessDefaults: AccessSettings = { anonymous: "loopback", refusedSubscriptions: [] }

export const access: Fields<AccessSettings> = {
  anonymous: ["anonymous", choice(["loopback", "anywhere", "nowhere"])],
  refusedSubscriptions: ["refused_subscriptions", textList("topic filters", isTopicFilter)]
}
