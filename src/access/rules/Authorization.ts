// All sources of access rules in their order, and the decision if none has a matching rule. A reload makes a new object
// that replaces this one. The first source with a matching rule decides. Only binding rules stop a superuser.
import type { AuthorizationSettings } from "../../config/Settings.ts"
import { type RoleRules, RoleSource } from "../dynamicSecurity/RoleRules.ts"
import type { Fence } from "../tenants/fence.ts"
import { AskedRules, type AskedSource, awaited } from "./AskedRules.ts"
import { type BindingRule, noBindingRules } from "./BindingRules.ts"
import { type FetchedRules, FetchedSource } from "./FetchedRules.ts"
import type { Decision, RuleFile, Subject } from "./Rule.ts"
import { type ClientRules, RuleSet } from "./RuleSet.ts"

export type RuleOptions =
  & Pick<AuthorizationSettings, "noMatch" | "denyCovers">
  & Partial<Pick<AuthorizationSettings, "whenRevoked">>

/** Marks where the rules from the client's own token stand in the list of sources. By default they come first. */
export const ownRules = { file: "jwt", isOwn: true } as const

/** A source is a set of rules, a service that decides, or a database from which rules are fetched. */
export type RuleSourceInForce = RuleFile | RuleSet | RoleSource | AskedSource | FetchedSource | typeof ownRules
/** The rules for one client. */
export type RulesInForce = ClientRules | RoleRules | AskedRules | FetchedRules | Unasked

/** Stands for a source that is not asked, so each of its results is `awaited`. */
export class Unasked {
  readonly conditional = false
  readonly file: string

  constructor(file: string) {
    this.file = file
  }

  publish(): Decision {
    return awaited
  }

  subscribe(): Decision {
    return awaited
  }
}

export class Authorization {
  private static last = 0
  /** Identifies this object without keeping it in memory. */
  readonly serial = ++Authorization.last
  readonly denyCovers: boolean
  readonly noMatch: Decision
  private readonly options: RuleOptions
  private readonly sets: ReadonlyArray<Exclude<RuleSourceInForce, RuleFile>>
  /** False if a service decides about each topic. The broker cannot also ask that service about each message. */
  readonly checksMessages: boolean
  /** True if some results have to be fetched, so a decision may be `awaited`. */
  readonly awaits: boolean

  constructor(files: ReadonlyArray<RuleSourceInForce>, options: RuleOptions) {
    const { denyCovers, noMatch } = options
    this.options = options
    this.sets = files.map((file) => "rules" in file ? new RuleSet(file) : file)
    this.awaits = this.sets.some((set) => !(set instanceof RuleSet || set instanceof RoleSource) && set !== ownRules)
    this.checksMessages = this.sets.every((set) => !("fetch" in set) || set instanceof FetchedSource)
    this.denyCovers = denyCovers
    this.noMatch = {
      allowed: noMatch === "allow",
      file: undefined,
      line: 0,
      by: `authorization.no_match = "${noMatch}"`
    }
  }

  get whenRevoked(): AuthorizationSettings["whenRevoked"] {
    return this.options.whenRevoked ?? "withhold"
  }

  /** Returns a copy in which these rules replace those of the same name. Without such a source, nothing changes. */
  replacing(rules: RuleFile | RuleSet): Authorization {
    return new Authorization(this.sets.map((set) => set.file === rules.file ? rules : set), this.options)
  }

  /** Returns a copy that asks this source before all others, even before the client's own rules. */
  behind(first: AskedSource): Authorization {
    return new Authorization([first, ...this.sets.includes(ownRules) ? [] : [ownRules], ...this.sets], this.options)
  }

  asks(file: string): boolean {
    return this.sets.some((set) => set.file === file)
  }

  get databases(): ReadonlyArray<FetchedSource> {
    return this.sets.filter((set) => set instanceof FetchedSource)
  }

  bindingRulesFor(tenant: Subject["tenant"]): ReadonlyArray<BindingRule> {
    if (tenant === undefined) return noBindingRules
    return this.sets.flatMap((set) => set instanceof RuleSet && !set.binding.isEmpty ? set.binding.for(tenant) : [])
  }

  rulesFor(subject: Subject): ReadonlyArray<RulesInForce> {
    return this.inOrder(subject, (set) => "for" in set ? set.for(subject) : new AskedRules(set, subject))
  }

  /**
   * The rules that are in memory. Each other source gives `awaited`. With `hasOnlyNames`, so does a source that needs
   * more of the client than its client id and its user name.
   */
  knownRulesFor(subject: Subject, hasOnlyNames: boolean): ReadonlyArray<RulesInForce> {
    return this.inOrder(subject, (set) => {
      if (set instanceof FetchedSource) return set.last(subject) ?? new Unasked(set.file)
      const isKnown = "for" in set && !(hasOnlyNames && set instanceof RuleSet && set.needsConnection)
      return isKnown ? set.for(subject) : new Unasked(set.file)
    })
  }

  private inOrder(
    subject: Subject,
    rulesOf: (set: RuleSet | RoleSource | AskedSource | FetchedSource) => RulesInForce
  ): ReadonlyArray<RulesInForce> {
    const own = subject.rules === undefined ? undefined : new RuleSet(subject.rules).for(subject)
    const rules: Array<RulesInForce> = own === undefined || this.sets.includes(ownRules) ? [] : [own]
    for (const set of this.sets) {
      if (!("isOwn" in set)) rules.push(rulesOf(set))
      else if (own !== undefined) rules.push(own)
    }
    return rules
  }
}

/** Holds the Authorization in force. A reload replaces it. */
export interface InForce {
  authorization: Authorization
  /** Denies the stored wills while the store lacks security records. All other publishers are refused or wait. */
  lock?: Decision | undefined
  /** Set once there may be tenants (tenants/fence.ts). `authorization` is replaced when its results change. */
  fence?: Fence
}

export const superuser: Decision = { allowed: true, file: undefined, line: 0, by: "superuser" }

/**
 * The decision about a PUBLISH under `$SYS`. It holds whatever the rules say, for superusers too, because only the
 * broker publishes there.
 */
export const brokersOwn: Decision = {
  allowed: false,
  file: undefined,
  line: 0,
  by: "$SYS: only the broker publishes there"
}
