// The topic aliases that the broker sets for one MQTT 5 client. The first topics get them and keep them as long as the
// connection lasts. Invariant: there are never more than the client's Topic Alias Maximum [MQTT5-3.1.2-26]
// [MQTT5-3.1.2-27].
import type { ConnectionSettings } from "../../../config/Settings.ts"

type Limits = Pick<ConnectionSettings, "outgoingTopicAliasMaximum">

export class OutgoingAliases {
  private readonly maximum: number
  private readonly aliases = new Map<string, number>()

  /** `maximum` is the smaller of the client's limit and the broker's. With 0 the broker sets no aliases. */
  constructor(maximum: number) {
    this.maximum = maximum
  }

  /** `theirs` is the client's Topic Alias Maximum. Returns undefined if one of the two limits is 0. */
  static within(theirs: number, { outgoingTopicAliasMaximum: ours }: Limits): OutgoingAliases | undefined {
    return theirs === 0 || ours === 0 ? undefined : new OutgoingAliases(Math.min(theirs, ours))
  }

  /** For a live trace. It searches the aliases one by one. */
  topicOf(alias: number): string | undefined {
    for (const [topic, known] of this.aliases) if (known === alias) return topic
    return undefined
  }

  /**
   * Returns the alias of a known topic. For a new topic it returns a new alias as a negative number, and the packet
   * must carry the topic too. Returns 0 if no alias is left.
   */
  aliasFor(topic: string): number {
    const known = this.aliases.get(topic)
    if (known !== undefined) return known
    if (this.aliases.size >= this.maximum) return 0
    const alias = this.aliases.size + 1
    this.aliases.set(topic, alias)
    return -alias
  }
}
