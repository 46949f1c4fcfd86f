// The access rules of one file for one client: the few tables of a RuleSet that can concern it. The first matching rule
// in the file's order decides. A decision allocates nothing that stays.
import type { ClientMatcher } from "./ClientMatcher.ts"
import { type Entry, publishBit, subscribeBit } from "./Entry.ts"
import type { Decision } from "./Rule.ts"
import type { RuleTable } from "./TopicList.ts"

export class ClientRules {
  /** True if the result depends on QoS or RETAIN, so it holds only for packets with the same ones. */
  readonly conditional: boolean
  private readonly tables: ReadonlyArray<RuleTable>
  private readonly client: ClientMatcher
  /** Decides if no earlier entry does. */
  private readonly last: Entry | undefined
  /**
   * For Mosquitto's file: the decision about a filter that is wider than what the client may read. Undefined means that
   * it is denied.
   */
  readonly wider: Decision | undefined

  constructor(
    tables: ReadonlyArray<RuleTable>,
    client: ClientMatcher,
    last: Entry | undefined,
    wider: Decision | undefined
  ) {
    this.tables = tables
    this.client = client
    this.last = last
    this.wider = wider
    this.conditional = tables.some((table) => table.conditional(client))
  }

  /** Returns undefined if no rule of the file matches. */
  publish(topic: string, qos: number, retain: boolean): Decision | undefined {
    const packet = publishBit(qos, retain)
    let best = this.last
    for (const table of this.tables) best = table.publish(topic, packet, this.client, best)
    return best?.decision
  }

  /** Returns undefined if no rule of the file matches. `filter` comes without `$share/…` and the like. */
  subscribe(filter: string, qos: number, denyCovers: boolean): Decision | undefined {
    const packet = subscribeBit(qos)
    const covers = denyCovers || this.wider !== undefined
    let best = this.last
    for (const table of this.tables) best = table.subscribe(filter, packet, covers, this.client, best)
    return best?.decision
  }
}
