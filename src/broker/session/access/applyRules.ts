// Applies the access rules to a session that exists already: when a client resumes it, and when the rules or the
// token of its client change. A check finds the denied subscriptions, and gives the session an authorizer that withholds
// their messages (ReadAuthorizer.ts). The session calls these functions in its turn. A check may take several turns.
// Invariants: a check removes no subscription and no queued message. A source that gives no result changes nothing.
import { LongCheck } from "../../../access/rules/LongCheck.ts"
import { KnownPermissions, Permissions } from "../../../access/rules/Permissions.ts"
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import { backoffMillis } from "../../../base/std/backoff.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { aclFilter, type Subscription } from "../../router/Subscription.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { unmountedFilter } from "../mountpoint.ts"
import { type ClientIdentity, type Denial, isSameClient, type Verdict, verdictOn } from "./denials.ts"
import { clientOf, type SessionOfClient } from "./lastClient.ts"
import { type EndedSubscription, ReadAuthorizer, type Rights } from "./ReadAuthorizer.ts"
import { awaitsGrant, noteReach, whyKeptOut } from "./tenantReach.ts"

/** The session, as the access rules see it. */
export interface CheckedSession extends SessionOfClient {
  checkedFor: ClientIdentity | null
  /** The serial number of the rules at the last check. 0: this node has not checked the session yet. */
  checkedUnder: number
  dismiss(reasonCode: number, reason: string): void
  save(): void
}

const resumed = "the session was resumed"
const restored = "the session was restored"
const lookedUp = "the access rules were looked up again"
const askedAgain = "the source of the access rules was asked again"

/** The reason for a check, for the log. */
type Occasion =
  | "the rules have changed"
  | "the token was renewed"
  | typeof askedAgain
  | typeof lookedUp
  | typeof restored
  | typeof resumed

/** True if the session has nothing that the access rules could deny to a client. */
export const hasNothingToCheck = ({ inbox, pending, subscriptions }: CheckedSession): boolean =>
  subscriptions === null && pending === 0 && inbox.messageCount === 0

export const noteChecked = (session: CheckedSession, { mountpoint, subject }: ClientIdentity): void => {
  session.checkedUnder = session.services.rules.authorization.serial
  session.checkedFor = { subject, mountpoint }
  if (noteReach(session, subject) && session.client !== null) session.save()
}

/** The waiting messages of these sessions are checked when a client resumes them, even if it is the same client. */
const checkedWhileAway = new WeakSet<CheckedSession>()

const noteCheckedWhileAway = (session: CheckedSession): void => {
  session.checkedUnder = session.services.rules.authorization.serial
  if (session.checkedFor !== null && session.pending + session.inbox.messageCount > 0) checkedWhileAway.add(session)
}

const aclOf = (session: SessionOfClient): ReadAuthorizer | null => session.lazyOutgoing?.acl ?? null

// --- occasions -------------------------------------------------------------------------------------------------------

const resumes = new WeakMap<ClientConnection, Check>()

/**
 * A client wants to resume the session, which this call does not change. Returns undefined if results are missing, and
 * then `resume` says when to call this again. With "undecided" a source has not responded, and the client must not get
 * the session. With "changed" the connected client has subscribed meanwhile, so the check has to begin again. Otherwise
 * it returns a function that applies the results.
 */
export const checkResume = (
  session: CheckedSession,
  connection: ClientConnection,
  resume: () => void
): (() => void) | "undecided" | "changed" | undefined => {
  const check = resumes.get(connection) ?? new Check(session, connection, resumed, connection)
  resumes.set(connection, check)
  const findings = check.proceed(resume)
  if (findings === undefined) return undefined
  resumes.delete(connection)
  if (findings.isUndecided) return "undecided"
  return check.missesSubscriptions ? "changed" : () => void apply(session, check, findings)
}

/** The rules or the token have changed. Calls `done` unless the client has to leave. */
export const applyChangedRules = (
  session: CheckedSession,
  why: "the rules have changed" | "the token was renewed",
  done?: () => void
): void => {
  const { checkedFor, checkedUnder, client, services: { rules: { authorization } } } = session
  if (session.isLeaving) return
  if (checkedUnder === authorization.serial && (client === null || checkedFor?.subject === client.subject)) {
    return done?.()
  }
  if (client !== null && awaitsGrant(session, client)) {
    return session.dismiss(ReasonCode.NotAuthorized, whyKeptOut(client))
  }
  run(session, why, (stays) => stays && done?.())
}

/** A database or a service may have changed the client's rights without notice. Always calls `done`. */
export const applyLookedUpRules = (session: CheckedSession, done: () => void): void => run(session, lookedUp, done)

/**
 * The session is about to take messages, and was last checked under other rules. An authorizer must be current for
 * that. So must a session without a client, which the start of a node does not check. Returns false if the
 * messages have to wait in the inbox, because that first check takes more turns.
 */
export const followRules = (session: CheckedSession): boolean => {
  const isWaiting = session.client === null && session.isOfClient
  if ((isWaiting || aclOf(session) !== null) && !running.has(session)) {
    if (session.checkedUnder === 0) run(session, restored)
    else applyChangedRules(session, "the rules have changed")
  }
  const check = running.get(session)
  return !(isWaiting && check?.why === restored && check.client.hasOnlyNames && !session.isLeaving)
}

/** The session of an absent client has got another user, to whom the denials of the former one do not apply. */
export const forgetRights = (session: CheckedSession): void => {
  session.checkedFor = null
  session.checkedUnder = 0
  session.lazyOutgoing?.authorize(null)
}

/** The session is about to get these subscriptions from an older session. They deliver nothing until they are checked. */
export const checkInherited = (session: CheckedSession, topicFilters: ReadonlyArray<string>): void => {
  const { client, services: { scheduler } } = session
  if (client === null) {
    session.checkedUnder = 0
    return
  }
  const verdict: Verdict = { _tag: "Unchecked", by: "a check that is still to come" }
  const denials = new Map(topicFilters.map((one) => [one, { verdict, since: scheduler.now, dropped: 0 }]))
  authorize(session, { client: identityOf(client), denials, checksAll: false, isUndecided: true })
  session.command({ _tag: "Step", run: () => run(session, askedAgain) })
}

/** The client, or an administrator, has got or ended these subscriptions. `wideFor` has got a wide one. */
export const noteSubscriptions = (
  session: SessionOfClient,
  topicFilters: ReadonlyArray<string>,
  wideFor?: ClientIdentity
): void => {
  const rights = aclOf(session)?.rights
  if (rights === undefined) {
    if (wideFor !== undefined) authorize(session, { client: identityOf(wideFor), denials: new Map(), checksAll: true })
    return
  }
  const wereDenied = topicFilters.filter((topicFilter) => rights.denials.delete(topicFilter)).length > 0
  // A new subscription may deliver the topics of withheld messages.
  if (!wereDenied && wideFor === undefined && session.outgoing.withheldCount === 0) return aclOf(session)?.forget()
  authorize(session, { ...rights, checksAll: rights.checksAll || wideFor !== undefined }, { keepsRules: true })
}

/** A connection has its fields for a long time, and its subject changes with its token. */
const identityOf = ({ hasOnlyNames, mountpoint, subject }: ClientIdentity): ClientIdentity => ({
  subject,
  mountpoint,
  ...hasOnlyNames && { hasOnlyNames }
})

// --- a check of the session's own client -----------------------------------------------------------------------------

/** The last check that has begun and waits for a later turn. */
const running = new WeakMap<CheckedSession, Check>()

const run = (session: CheckedSession, why: Occasion, done?: (stays: boolean) => void, begun?: Check): void => {
  if (running.get(session) === begun) running.delete(session)
  if (session.isLeaving) return done?.(false)
  const client = hasNothingToCheck(session) ? session.client ?? undefined : clientOf(session)
  if (client === undefined) {
    noteCheckedWhileAway(session)
    session.lazyOutgoing?.authorize(null)
    return done?.(false)
  }
  const isBegun = begun !== undefined && isSameClient(begun.client, client)
  const check = isBegun ? begun : new Check(session, client, why)
  const step = () => run(session, why, done, check)
  const findings = check.proceed(() => session.command({ _tag: "Step", run: step, onEnded: () => done?.(false) }))
  if (findings === undefined) return void running.set(session, check)
  const isNew = apply(session, check, findings)
  const leaves = isNew && session.isOfClient && session.services.rules.authorization.whenRevoked === "disconnect"
  if (leaves) {
    session.client?.post({
      _tag: "Close",
      reasonCode: ReasonCode.NotAuthorized,
      reason: "a subscription is denied now"
    })
  }
  done?.(!leaves)
}

/** Returns true if a subscription is denied that was not before. */
const apply = (session: CheckedSession, check: Check, findings: Findings): boolean => {
  const { checkedFor, checkedUnder, inbox, services: { log, rules, scheduler, startedAt } } = session
  const { client, why } = check
  const { allowedEnded, isUndecided, verdicts } = findings
  const acl = aclOf(session)
  const before = acl?.rights.denials ?? new Map<string, Denial>()
  const isAsBefore = checkedUnder === rules.authorization.serial && checkedFor !== null &&
    isSameClient(checkedFor, client)
  // The rules of a restored session have been in force since the start.
  const at = why === restored ? startedAt : scheduler.now
  const denials = new Map<string, Denial>()
  let isNew = false
  for (const [topicFilter, verdict] of verdicts) {
    const former = before.get(topicFilter)
    denials.set(topicFilter, { since: at, dropped: 0, ...former, verdict })
    if (verdict._tag === "Unchecked" || (former !== undefined && former.verdict._tag !== "Unchecked")) continue
    isNew = true
    logDenial(session, check, topicFilter, verdict.by)
  }
  for (const [topicFilter, { dropped, verdict }] of before) {
    if (denials.has(topicFilter) || verdict._tag === "Unchecked") continue
    log.info("subscription allowed again", { client_id: session.clientId, topic_filter: topicFilter, dropped })
  }
  const isPresent = why === resumed || session.client !== null
  const hasLostAcl = !session.isOfClient && !client.subject.superuser
  const hasOlder = isPresent && (checkedWhileAway.delete(session) || !isAsBefore || hasLostAcl) &&
    session.pending + inbox.messageCount > 0
  if (isPresent) noteChecked(session, client)
  else noteCheckedWhileAway(session)
  // The client may have got a wide subscription during the check.
  const mayBeWide = isUndecided || check.isPartial || acl !== check.acl
  const checksAll = findings.checksAll || (why !== resumed && mayBeWide && acl?.rights.checksAll === true)
  if (acl !== null || denials.size > 0 || checksAll || hasOlder) {
    const onEnded = () => askAgain(session, 0)
    const isUnchanged = isAsBefore && rules.authorization.databases.length === 0 && allowedEnded.size === 0 &&
      [...before].every(([topicFilter, { verdict }]) => verdicts.get(topicFilter)?._tag === verdict._tag)
    authorize(session, { client, denials, checksAll, isUndecided, allowedEnded, onEnded }, { at, isUnchanged })
  }
  const mayChange = rules.authorization.awaits || [...verdicts.values()].some(({ _tag }) => _tag === "RefusedByPlugin")
  const waitsForResult = isUndecided && why !== lookedUp && session.client !== null
  if (waitsForResult || (mayChange && (denials.size > 0 || (acl?.ended.size ?? 0) > allowedEnded.size))) {
    askAgain(session, why === askedAgain ? (retries.get(session)?.count ?? 0) + 1 : 1, waitsForResult)
  }
  return isNew
}

const authorize = (
  session: SessionOfClient,
  rights: Rights,
  { at = session.services.scheduler.now, isUnchanged = false, keepsRules = false } = {}
): void => {
  const { outgoing, outgoing: { acl }, services } = session
  const former = acl?.rights.client.subject.userName === rights.client.subject.userName ? acl : null
  const next = new ReadAuthorizer(session, rights, former, { at, isOutdated: keepsRules && acl?.isOutdated === true })
  outgoing.authorize(next, isUnchanged)
  services.groups.rightsChanged(session)
  session.wake()
}

const logDenial = ({ clientId, services }: CheckedSession, { client, why }: Check, filter: string, by: string) => {
  const { counters, log } = services
  counters.subscriptions_denied_total++
  const fields = { client_id: clientId, user_name: client.subject.userName, topic_filter: filter, by, why }
  log.warning("subscription withheld: denied now", fields, raisedBeside)
  const topic = unmountedFilter(client.mountpoint, filter) ?? filter
  log.history.record(clientId, { event: "subscription_denied", topic, by, reason: why })
}

// A service, a database or a plugin does not say when its denial or its outage ends. So it is asked again.
const firstRetryMillis = 500
const longestRetryMillis = 30_000
const longestRetryWhileAwayMillis = 300_000

const retries = new WeakMap<CheckedSession, { count: number; isOpen: boolean; timer: Timer<Timed> }>()

/** With `isOpen`, the rights of a subscription that is not denied are in doubt. */
const askAgain = (session: CheckedSession, count: number, isOpen = false): void => {
  const { client, services: { scheduler, wheel } } = session
  const former = retries.get(session)
  const isDue = former?.timer.active === true
  if (isDue) wheel.cancel(former.timer)
  const longest = client === null ? longestRetryWhileAwayMillis : longestRetryMillis
  const at = scheduler.now + (count === 0 ? 0 : backoffMillis(firstRetryMillis, longest, count))
  const onTimer = () => session.command({ _tag: "Step", run: () => run(session, askedAgain) })
  retries.set(session, { count, isOpen: isOpen || (isDue && former.isOpen), timer: wheel.schedule(at, { onTimer }) })
}

// --- the questions of one check --------------------------------------------------------------------------------------

interface Findings {
  /** For the denied subscriptions, by topic filter. */
  readonly verdicts: ReadonlyMap<string, Verdict>
  readonly allowedEnded: ReadonlySet<string>
  readonly checksAll: boolean
  readonly isUndecided: boolean
}

type Asked = EndedSubscription | Subscription

type Result = ReturnType<typeof verdictOn>

const longChecks = new LongCheck<Check, Asked, Result>()

/** True if a source has not given its part of the result. */
const isOpen = (result: Result | undefined): boolean =>
  typeof result === "object" ? result._tag === "Overlaps" && result.grant.sourceFailed === true : result !== "allowed"

/** The plugins get a few filters at a time, so a large session does not hold up other clients. */
const filtersAtOnce = 128

const byPlugin: Verdict = { _tag: "RefusedByPlugin", by: "a plugin" }

class Check {
  readonly client: ClientIdentity
  readonly why: Occasion
  /** The authorizer of the session when the check began. */
  readonly acl: ReadAuthorizer | null
  /** True if it asks only about what is withheld. */
  readonly isPartial: boolean
  private readonly session: CheckedSession
  private readonly serial: number
  private readonly permissions: Permissions
  private readonly subscriptions: ReadonlyArray<Subscription>
  private readonly ended: ReadonlyArray<readonly [topicFilter: string, EndedSubscription]>
  private readonly forPlugins: Array<Asked>
  private readonly ofPlugins = new Map<Asked, Verdict | "unknown">()

  /** `resuming` is the connection that wants the session. */
  constructor(session: CheckedSession, client: ClientIdentity, why: Occasion, resuming?: ClientConnection) {
    const { checkedFor, checkedUnder, services: { clientHooks, rules }, subscriptions } = session
    const acl = this.acl = aclOf(session)
    const denialOf = ({ topicFilter }: Subscription) => acl?.rights.denials.get(topicFilter)?.verdict._tag
    this.session = session
    this.client = identityOf(client)
    this.why = why
    this.serial = rules.authorization.serial
    this.isPartial = why === askedAgain && checkedUnder === this.serial && retries.get(session)?.isOpen !== true
    this.subscriptions = [...subscriptions?.values() ?? []]
    this.ended = [...acl?.ended ?? []]
    // The services are spared the questions about absent clients, unless a denial could end.
    const asks = !client.hasOnlyNames && (resuming !== undefined || session.client !== null || acl?.isNeeded === true)
    // The connection keeps the responses for its own SUBSCRIBE. The first read of `asking` creates that object.
    this.permissions = resuming !== undefined && rules.authorization.awaits
      ? resuming.asking.permissions
      : asks
      ? new Permissions(rules, client.subject, 0)
      : new KnownPermissions(rules, client.subject, client.hasOnlyNames)
    // Otherwise a client could read what a plugin refuses it, by taking the client id of somebody who may read it.
    const isOther = resuming !== undefined && (checkedFor === null || !isSameClient(checkedFor, client))
    const isAsked = (one: Subscription) =>
      isOther || denialOf(one) === "RefusedByPlugin" || denialOf(one) === "Unchecked"
    this.forPlugins = clientHooks.subscribing === null || !session.isOfClient || !asks
      ? []
      : [...this.subscriptions.filter(isAsked), ...this.ended.map(([, one]) => one)]
  }

  /** True if the session has got a subscription during the check. */
  get missesSubscriptions(): boolean {
    const checked = new Set(this.subscriptions.map(({ topicFilter }) => topicFilter))
    return this.session.subscriptions?.topicFilters().some((one) => !checked.has(one)) === true
  }

  /** Returns undefined if the check is not finished. Then `resume` is called when it is time to call this again. */
  proceed(resume: () => void): Findings | undefined {
    if (this.forPlugins.length > 0 && this.askPlugins(resume)) return undefined
    const { ended, permissions, session: { services: { counters, rules } }, subscriptions } = this
    const all = () => [...subscriptions, ...ended.map(([, one]) => one)]
    const results = longChecks.resume(this, rules.authorization, all, (one) => this.verdictOn(one))
    if (results === undefined) return void resume()
    if (results.includes("awaited") && !(permissions instanceof KnownPermissions)) {
      counters.rule_answers_awaited_total++
      return void permissions.fetch(resume)
    }
    permissions.settle()
    const denials = aclOf(this.session)?.rights.denials
    const verdicts = new Map<string, Verdict>()
    subscriptions.forEach((one, at) => {
      const result = results[at]
      const verdict = (isOpen(result) ? denials?.get(one.topicFilter)?.verdict : undefined) ?? result
      // A later SUBSCRIBE has had its own check.
      const isCurrent = this.why === resumed || this.session.subscriptions?.get(one.topicFilter) === one
      if (typeof verdict === "object" && isCurrent) verdicts.set(one.topicFilter, verdict)
    })
    return {
      verdicts,
      allowedEnded: new Set(ended.flatMap(([key], at) => results[subscriptions.length + at] === "allowed" ? key : [])),
      checksAll: permissions.checksMessages,
      isUndecided: results.some(isOpen)
    }
  }

  private verdictOn(one: Asked): Result {
    const { acl, client, permissions, session: { services: { rules } } } = this
    const isSpared = this.isPartial && this.serial === rules.authorization.serial && "noLocal" in one &&
      acl?.rights.denials.has(one.topicFilter) !== true
    return this.ofPlugins.get(one) ?? (isSpared ? "allowed" : verdictOn(one, client, permissions, rules))
  }

  private askPlugins(resume: () => void): boolean {
    const { subscribing } = this.session.services.clientHooks
    const asked = this.forPlugins.splice(0, filtersAtOnce)
    const requests = asked.map((one) => ({ qos: one.qos, topicFilter: aclFilter(one) }))
    subscribing?.(this.client.subject, requests, (refused, isUndecided) => {
      const open = isUndecided ? this.forPlugins.splice(0) : []
      for (const one of open.concat(asked.filter((_, index) => refused.has(index)))) {
        this.ofPlugins.set(one, isUndecided ? "unknown" : byPlugin)
      }
      resume()
    })
    return subscribing !== null
  }
}
