// The rights of one connection. It asks the current access rules and remembers a few results. The connection creates
// this object when the client first publishes or subscribes. Invariants: a result is never older than the rules in
// force. The number of remembered results is bounded.
import { hasWildcard, parseSharedFilter } from "../../mqtt/Topic.ts"
import { RoleRules } from "../dynamicSecurity/RoleRules.ts"
import { crossesFence, type Fence, fenced, isBehindFence } from "../tenants/fence.ts"
import { awaited } from "./AskedRules.ts"
import { type Authorization, type InForce, type RulesInForce, superuser, Unasked } from "./Authorization.ts"
import { bindingDenial, noBindingRules, subscriptionDenial } from "./BindingRules.ts"
import type { Decision, Subject } from "./Rule.ts"

const noRules: ReadonlyArray<RulesInForce> = []

export class Permissions {
  private readonly inForce: InForce
  subject: Subject
  private readonly cacheSize: number
  /**
   * True if an allowed subscription may match messages that the client may not read, so each message is checked
   * (ReadAuthorizer).
   */
  checksMessages = false
  private authorization: Authorization | undefined = undefined
  private rules = noRules
  private binding = noBindingRules
  private conditional = false
  private fence: Fence & { readonly denial: Decision } | undefined = undefined
  private cache: Map<string, Decision> | undefined = undefined
  private lastTopic = ""
  private lastDecision: Decision | undefined = undefined

  /** `cacheSize` is the number of topics whose result is remembered. With 0, only the last result is. */
  constructor(inForce: InForce, subject: Subject, cacheSize: number) {
    this.inForce = inForce
    this.subject = subject
    this.cacheSize = cacheSize
  }

  /** The client has a new token. */
  replaceSubject(subject: Subject): void {
    this.subject = subject
    this.renew(this.inForce.authorization)
  }

  /** `topic` has to be a valid topic name. */
  publish(topic: string, qos: number, retain: boolean): Decision {
    const { authorization } = this.inForce
    if (this.authorization !== authorization) this.renew(authorization)
    if (this.conditional) return this.decide(authorization, topic, qos, retain)
    if (this.lastDecision !== undefined && this.lastTopic === topic) return this.lastDecision
    let decision = this.cache?.get(topic)
    if (decision === undefined) {
      decision = this.decide(authorization, topic, qos, retain)
      this.remember(topic, decision)
    }
    this.lastTopic = topic
    this.lastDecision = decision
    return decision
  }

  /**
   * Takes the filter as the client wrote it. `$share/<group>/…`, `$queue/…` and `$local/…` are checked by the filter
   * that they contain. Invalid filters are refused elsewhere. `denyCovers` overrides `authorization.deny_covers`.
   */
  subscribe(topicFilter: string, qos: number, denyCovers = this.inForce.authorization.denyCovers): Decision {
    const { authorization } = this.inForce
    if (this.authorization !== authorization) this.renew(authorization)
    if (this.fence === undefined) return this.decideFilter(topicFilter, qos, denyCovers)
    const filter = parseSharedFilter(topicFilter)?.filter ?? topicFilter
    if (!crossesFence(this.fence, filter)) return this.decideFilter(topicFilter, qos, denyCovers)
    // As a member of a shared group, it would take messages from the others.
    if (isBehindFence(this.fence, filter) || filter !== topicFilter || !authorization.checksMessages) {
      return this.fence.denial
    }
    const decision = this.decideFilter(topicFilter, qos, denyCovers)
    if (!decision.allowed) return decision
    this.checksMessages = true
    return { ...decision, filtered: true }
  }

  private decideFilter(topicFilter: string, qos: number, denyCovers: boolean, grant?: Decision): Decision {
    const { authorization } = this.inForce
    const denial = this.binding.length === 0 ? undefined : subscriptionDenial(this.binding, topicFilter)
    if (denial !== undefined) return denial
    if (this.subject.superuser) return superuser
    const filter = parseSharedFilter(topicFilter)?.filter ?? topicFilter
    let hasFailed = false
    for (const rules of this.rules) {
      if (grant !== undefined && rules instanceof Unasked) {
        if (rules.file === grant.by || grant.sourceFailed === true) return grant
        continue
      }
      const decision = rules instanceof RoleRules
        ? rules.subscribe(topicFilter, filter, authorization.checksMessages)
        : rules.subscribe(filter, qos, denyCovers)
      if (decision === undefined) {
        hasFailed ||= "hasFailed" in rules && rules.hasFailed
        continue
      }
      if (decision.filtered === true) this.checksMessages = true
      if (decision.allowed) return inPlaceOf(hasFailed, decision)
      const wider = "wider" in rules && authorization.checksMessages && hasWildcard(filter) ? rules.wider : undefined
      if (wider !== undefined) this.checksMessages = true
      return inPlaceOf(hasFailed, wider ?? decision)
    }
    return inPlaceOf(hasFailed, authorization.noMatch)
  }

  /**
   * Says whether a subscription to this filter may deliver a message with this topic. A result that has to be fetched
   * first counts as a refusal. `grant` has allowed a filter that matches the topic. It stands for the results of the
   * sources that are not asked.
   */
  delivers(topicFilter: string, topic: string, qos: number, grant?: Decision): boolean {
    const { authorization } = this.inForce
    if (this.authorization !== authorization) this.renew(authorization)
    if (this.isFenced(topic)) return false
    const { allowed, file, filtered } = this.decideFilter(topicFilter, qos, authorization.denyCovers, grant)
    if (filtered !== true) return allowed
    return this.rules.some((rules) => rules instanceof RoleRules && rules.file === file && rules.receivesAll(topic))
  }

  /** As of the last question. */
  isFenced(topic: string): boolean {
    return this.fence !== undefined && isBehindFence(this.fence, topic)
  }

  /**
   * Fetches the results that were `awaited`, and calls `done` when they are there, never within this call. Then the
   * caller asks again, which may lead to a fetch from another source. Returns a function that cancels the fetch.
   */
  fetch(done: () => void): () => void {
    let left = 1
    const one = () => {
      if (--left === 0) done()
    }
    const stops: Array<() => void> = []
    for (const rules of this.rules) {
      const stop = "fetch" in rules ? rules.fetch(one) : undefined
      if (stop === undefined) continue
      left++
      stops.push(stop)
    }
    // No source has a result to fetch, because the rules have changed meanwhile.
    queueMicrotask(one)
    return () => {
      left = Infinity
      for (const stop of stops) stop()
    }
  }

  get wanting(): boolean {
    return this.rules.some((rules) => "wanting" in rules && rules.wanting)
  }

  /** Called when the fetched results have been used. From now on, only cached results are used. */
  settle(): void {
    for (const rules of this.rules) if ("settle" in rules) rules.settle()
  }

  /** The number of remembered results. The latest result is kept apart and does not count. */
  get remembered(): number {
    return this.cache?.size ?? 0
  }

  private decide(authorization: Authorization, topic: string, qos: number, retain: boolean): Decision {
    if (this.fence !== undefined && isBehindFence(this.fence, topic)) return this.fence.denial
    const denial = this.binding.length === 0 ? undefined : bindingDenial(this.binding, "publish", topic)
    if (denial !== undefined) return denial
    if (this.subject.superuser) return superuser
    let hasFailed = false
    for (const rules of this.rules) {
      const decision = rules.publish(topic, qos, retain)
      if (decision !== undefined) return inPlaceOf(hasFailed, decision)
      hasFailed ||= "hasFailed" in rules && rules.hasFailed
    }
    return inPlaceOf(hasFailed, authorization.noMatch)
  }

  private remember(topic: string, decision: Decision): void {
    // A full cache keeps its first results, because replacing one costs more than most decisions do.
    if (this.remembered >= this.cacheSize) return
    this.cache ??= new Map()
    this.cache.set(topic, decision)
  }

  /** Called when the rules or the token have changed, and before the first question. */
  private renew(authorization: Authorization): void {
    this.authorization = authorization
    this.rules = this.subject.superuser ? noRules : this.rulesOf(authorization)
    this.binding = authorization.bindingRulesFor(this.subject.tenant)
    this.conditional = this.rules.some(({ conditional }) => conditional)
    const { fence } = this.inForce
    const why = fence?.whyFenced(this.subject)
    this.fence = why === undefined ? undefined : fence && { ...fence, denial: fenced(why) }
    this.cache = undefined
    this.lastDecision = undefined
    this.checksMessages = false
  }

  protected rulesOf(authorization: Authorization): ReadonlyArray<RulesInForce> {
    return authorization.rulesFor(this.subject)
  }
}

/** With `hasFailed`, an earlier source has not responded, and `acl_on_failure` is "ignore". */
const inPlaceOf = (hasFailed: boolean, decision: Decision): Decision =>
  hasFailed && decision !== awaited ? { ...decision, sourceFailed: true } : decision

/** Decides by the rules that are in memory, and never asks a service or a database. See `knownRulesFor`. */
export class KnownPermissions extends Permissions {
  private readonly hasOnlyNames: boolean

  constructor(inForce: InForce, subject: Subject, hasOnlyNames = false) {
    super(inForce, subject, 0)
    this.hasOnlyNames = hasOnlyNames
  }

  protected override rulesOf(authorization: Authorization): ReadonlyArray<RulesInForce> {
    return authorization.knownRulesFor(this.subject, this.hasOnlyNames)
  }
}
