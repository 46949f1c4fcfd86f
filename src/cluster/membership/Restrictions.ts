// The rule for features that an older node would ignore, such as a disabled user. Each node lists the restrictions that
// it knows as capabilities in its standing (JoinGuard.ts). A release without this rule lists none, and needs no part in it.
// Invariants: a restriction is not switched on while a member lacks it. While it is on, such a node has no link.
import { Schema } from "effect"
import { isDeepStrictEqual } from "node:util"
import type { Settings } from "../../config/Settings.ts"
import type { Journal } from "../../store/Journal.ts"
import { jsonCodec } from "../../store/RecordKind.ts"
import type { NodeRecords } from "../../store/ReplicatedRecords.ts"

export interface Restriction {
  /** Other nodes know the capability by this name, so it never changes. */
  readonly name: string
  /** A plural for messages, such as "disabled users". */
  readonly title: string
  /** The first release that enforces it. */
  readonly since: string
  /** True if these settings or records use the feature. */
  readonly isOn: (settings: Settings, records: NodeRecords) => boolean
}

/** One record has the capabilities of all members, so a member that is down is still known after a restart. */
export const capabilitiesKind = "cluster_capabilities"
export const capabilitiesCodec = jsonCodec(Schema.Array(Schema.Tuple([Schema.String, Schema.Array(Schema.String)])))

export interface RestrictionsOptions {
  readonly declared: ReadonlyArray<Restriction>
  readonly settings: () => Settings
  readonly records: NodeRecords
  readonly journal: Pick<Journal, "putRecord">
  /** All other members, also those that are down. */
  readonly members: () => ReadonlySet<string>
  readonly stored: Iterable<readonly [member: string, capabilities: ReadonlyArray<string>]>
}

export class Restrictions {
  private readonly options: RestrictionsOptions
  private readonly capabilities: Map<string, ReadonlyArray<string>>

  constructor(options: RestrictionsOptions) {
    this.options = options
    this.capabilities = new Map(options.stored)
  }

  get names(): ReadonlyArray<string> {
    return this.options.declared.map(({ name }) => name)
  }

  /** These members ran a release before 0.4.0 on their last link to this node. */
  get membersWithoutCapabilities(): ReadonlyArray<string> {
    return [...this.options.members()].filter((member) => this.capabilities.get(member)?.length === 0)
  }

  has(member: string, { name }: Restriction): boolean {
    return this.capabilities.get(member)?.includes(name) === true
  }

  membersWithout(restriction: Restriction): ReadonlyArray<string> {
    return [...this.options.members()].filter((member) => !this.has(member, restriction)).sort()
  }

  learn(member: string, capabilities: ReadonlyArray<string> = []): void {
    if (isDeepStrictEqual(this.capabilities.get(member), capabilities)) return
    const members = this.options.members()
    for (const name of this.capabilities.keys()) if (!members.has(name)) this.capabilities.delete(name)
    this.capabilities.set(member, capabilities)
    this.options.journal.putRecord(capabilitiesKind, "members", capabilitiesCodec.encode([...this.capabilities]))
  }

  /** Returns why the restriction cannot be switched on now. Ask this before a change of records that uses it. */
  obstacleTo(restriction: Restriction): string | undefined {
    const { records, settings } = this.options
    const lacking = this.membersWithout(restriction)
    if (lacking.length === 0 || restriction.isOn(settings(), records)) return undefined
    return `${restriction.title} need release ${restriction.since} or later on all members. Upgrade and start ` +
      `${lacking.join(", ")}. If a member is gone for good, run \`emqttd ctl cluster remove\``
  }

  /** Returns an obstacle for each restriction that these settings would switch on. */
  obstaclesIn(next: Settings): ReadonlyArray<string> {
    const { declared, records } = this.options
    return declared.flatMap((one) => one.isOn(next, records) ? this.obstacleTo(one) ?? [] : [])
  }

  /** Returns why a node with these capabilities may have no link. */
  whyTooOld(node: string, capabilities: ReadonlyArray<string> = []): string | undefined {
    const { declared, records, settings } = this.options
    const lacked = declared.find(({ isOn, name }) => !capabilities.includes(name) && isOn(settings(), records))
    return lacked &&
      `${node} would ignore ${lacked.title}, which this cluster uses. Upgrade it to ${lacked.since} or later`
  }
}
