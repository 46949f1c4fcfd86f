// Says what a change would cost on this node: the clients that it disconnects, the subscriptions that it silences, and
// the data that it deletes. It changes nothing, and asks the code that decides about the real change.
import { Effect } from "effect"
import { onlyBan } from "../../access/bans/BanList.ts"
import { awaited } from "../../access/rules/AskedRules.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import { KnownPermissions } from "../../access/rules/Permissions.ts"
import { concerns, type Subject } from "../../access/rules/Rule.ts"
import { type RuleEdits, ruleFileOf } from "../../access/rules/RuleDatabase.ts"
import { RuleSet } from "../../access/rules/RuleSet.ts"
import { isClientOfUser } from "../../access/users/User.ts"
import { restrictionOf } from "../../access/users/UserDatabase.ts"
import { inTimeSlices, type Steps } from "../../base/otp/inSlices.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { Subscription } from "../../broker/router/Subscription.ts"
import { type ClientIdentity, verdictOn } from "../../broker/session/access/denials.ts"
import { clientOf } from "../../broker/session/access/lastClient.ts"
import { mountpointFor, tenantMount } from "../../broker/session/mountpoint.ts"
import { shownId, tenantOfSession } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { tenantNameOf } from "../../config/tenantNames.ts"
import { accessStateOf, subjectOf } from "../accessRules/decideAccess.ts"
import type { SettingsHost } from "../config/stored/SettingsHost.ts"
import { Scope } from "../Scope.ts"
import type { Parts } from "../server/NodeParts.ts"
import { atMost } from "../server/pageResponse.ts"
import type { Cost } from "./schemas.ts"
import type { CountingNode, RecordChange } from "./Change.ts"
import { lossesOfQuota, lossesOfSettings } from "./losses.ts"

interface SettingsChange {
  readonly settings: Settings
  readonly host: SettingsHost
}

export const costsOf = Effect.fnUntraced(
  function* (node: CountingNode, change: RecordChange | SettingsChange): Effect.fn.Return<ReadonlyArray<Cost>> {
    if ("settings" in change) return yield* costsOfSettings(node, change)
    const scope = new Scope(change.scope)
    return [
      ...yield* inTimeSlices(ofLogins(node, scope, change)),
      ...change.rules === undefined ? [] : yield* inTimeSlices(ofRuleEdits(node, scope, change.rules)),
      ...change.tenant === undefined ? [] : lossesOfQuota(node, change.tenant)
    ]
  }
)

const disconnects = (count: number, detail: string): Cost => ({ effect: "disconnects", of: "clients", count, detail })

export const closingListeners = ({ listeners }: Pick<CountingNode, "listeners">, next: Settings) =>
  listeners.list().filter(({ name, status }) =>
    status === "running" && !next.listeners.some((one) => one.name === name && one.enabled)
  )

const costsOfSettings = Effect.fnUntraced(function* (node: CountingNode, { host, settings }: SettingsChange) {
  const closing = closingListeners(host, settings)
  const revoked = yield* host.countRevoked(settings)
  // Each change reads the files of access rules again, so they may differ although their settings do not. If one has
  // an error, the former rules stay in force.
  const ofFiles = node.sessions.clientCount + node.delayed.size === 0
    ? []
    : yield* Effect.catchTag(costsOfRuleFiles(host, settings), "RulesInvalid", () => Effect.succeed([]))
  return [
    ...closing.map(({ connections, name }) => disconnects(connections, `of listener ${name}`)),
    disconnects(revoked, refusedClients),
    ...ofFiles,
    ...yield* lossesOfSettings(host, settings)
  ]
})

export const costsOfRuleFiles = (node: CountingNode & Parts<"tryOutRules">, settings: Settings) =>
  Effect.scoped(Effect.flatMap(
    node.tryOutRules(settings),
    (rules) => inTimeSlices(ofRules(node, new Scope(), () => true, () => just(rules)))
  ))

// oxlint-disable-next-line require-yield -- The value is there already.
function* just<A>(value: A): Steps<A> {
  return value
}

const refusedClients = "that may not connect any more"

/** If the broker does not know the rights of an absent client, its names stand for it. */
const identityOf = (node: CountingNode, sessionId: string, userName: string | null | undefined): ClientIdentity => {
  const session = node.sessions.ofClient(sessionId)
  const known = session && clientOf(session)
  if (known && (known.subject.userName ?? null) === (userName ?? null)) return known
  const [clientId, tenant] = [shownId(sessionId), tenantOfSession(sessionId)]
  const subject = subjectOf(accessStateOf(node), {
    clientId,
    userName: userName ?? undefined,
    tenantName: tenant && tenantNameOf(tenant),
    address: undefined,
    listener: undefined,
    claims: undefined
  })
  const template = node.currentSettings.listeners.find(({ name }) => name === subject.listener)?.mountpoint ?? ""
  const mountpoint = tenant ? tenantMount(tenant).mountpoint : mountpointFor(template, clientId, subject.userName)
  return { subject: { ...subject, address: undefined }, mountpoint: mountpoint ?? "" }
}

/** A delayed message has the rights that its publisher has when it is due (publish/absentPublisher.ts). */
function* delayedMessages(node: CountingNode, scope: Scope) {
  const identities = new Map<string, ClientIdentity>()
  for (const message of atMost(node.delayed.size, node.delayed.values())) {
    const { login, publisher, userName } = message
    yield login === undefined || !scope.has(publisher) ? undefined : {
      message,
      ...getOrInsert(identities, `${publisher}\0${userName}`, () => identityOf(node, publisher, userName))
    }
  }
}

const ofDelayed = (count: number, condition: string): ReadonlyArray<Cost> =>
  count === 0 ? [] : [{ effect: "may_delete", of: "delayed_messages", count, detail: `when due, if ${condition}` }]

function* ofLogins(node: CountingNode, scope: Scope, change: RecordChange): Steps<ReadonlyArray<Cost>> {
  const { ban, deletedUser, tenant, users = [] } = change
  if ((ban ?? deletedUser ?? tenant ?? users[0]) === undefined) return []
  const { auth_users: { key }, authentication, bans } = node.currentSettings
  const banned = ban && onlyBan({ ...ban, reason: "", by: "", since: 0, until: Infinity })
  const restricted = new Map(users.map((user) => [user.name, user]))
  const isBanned = (subject: Subject) => banned?.find(subject, 0) !== undefined
  const isDeleted = (subject: Subject) => deletedUser !== undefined && isClientOfUser(subject, deletedUser.name, key)
  const isRestricted = (subject: Subject) =>
    restrictionOf(restricted.get(node.builtIn.users.userOf(subject, key)?.name ?? ""), subject) !== undefined
  const isDisconnected = (subject: Subject) =>
    (bans.dropConnected && isBanned(subject)) ||
    (deletedUser?.disconnects === true && isDeleted(subject)) ||
    (authentication.whenRevoked !== "keep" && isRestricted(subject)) ||
    (tenant?.isSuspended === true && subject.tenant === tenant.key)
  let [clients, delayed] = [0, 0]
  for (const { connections } of [...node.listeners.open]) {
    for (const { connected, subject } of atMost(connections.size, connections)) {
      if (connected && scope.includes(subject.tenant) && isDisconnected(subject)) clients++
      yield
    }
  }
  for (const one of delayedMessages(node, scope)) {
    if (one !== undefined && (isBanned(one.subject) || isDeleted(one.subject) || isRestricted(one.subject))) delayed++
    yield
  }
  return [disconnects(clients, refusedClients), ...ofDelayed(delayed, "the publisher is still locked out")]
}

/** Only the clients that an edited rule concerns can get another decision, so most edits build no second set of rules. */
const ofRuleEdits = (node: CountingNode, scope: Scope, edits: RuleEdits): Steps<ReadonlyArray<Cost>> => {
  const { edited, rules } = node.builtIn.rules.after(edits)
  return ofRules(node, scope, (subject) => edited.some(({ who }) => concerns(who, subject, true)), function* () {
    const set = yield* RuleSet.inSteps(ruleFileOf(rules()))
    return { ...node.rules, authorization: node.rules.authorization.replacing(set) }
  })
}

/** Returns a function that says how much of a subscription these rules withhold. */
const denialUnder = (rules: InForce, client: ClientIdentity) => {
  const permissions = new KnownPermissions(rules, client.subject, client.hasOnlyNames)
  return (subscription: Subscription) => {
    const verdict = verdictOn(subscription, client, permissions, rules)
    return typeof verdict === "string" ? "none" : verdict._tag === "Overlaps" ? "some topics" : "all"
  }
}

/** A database or a service is not asked. What only such a source denies is not counted. */
function* ofRules(
  node: CountingNode,
  scope: Scope,
  isConcerned: (subject: Subject) => boolean,
  makeNext: () => Steps<InForce>
): Steps<ReadonlyArray<Cost>> {
  let next: InForce | undefined
  let [subscriptions, clients, delayed] = [0, 0, 0]
  for (const session of scope.sessions(node)) {
    yield
    if (session === undefined || session.subscriptions === null || session.inCluster?.isOutdated === true) continue
    const client = clientOf(session) ?? identityOf(node, session.clientId, session.userName)
    if (!isConcerned(client.subject)) continue
    next ??= yield* makeNext()
    const [before, after] = [denialUnder(node.rules, client), denialUnder(next, client)]
    let isNewlyDenied = false
    for (const one of [...session.subscriptions?.values() ?? []]) {
      yield
      const then = after(one)
      if (then === "none") continue
      const now = before(one)
      if (now === "none" || (now === "some topics" && then === "all")) subscriptions++
      isNewlyDenied ||= now === "none"
    }
    const leaves = isNewlyDenied && session.isOfClient && next.authorization.whenRevoked === "disconnect"
    if (leaves && session.client !== null) clients++
  }
  for (const one of delayedMessages(node, scope)) {
    yield
    if (one === undefined || !isConcerned(one.subject)) continue
    const { hasOnlyNames, message: { qos, retain, topic }, mountpoint, subject } = one
    const isDenied = (rules: InForce) => {
      const decision = new KnownPermissions(rules, subject, hasOnlyNames)
        .publish(topic.slice(mountpoint.length), qos, retain)
      return !decision.allowed && decision !== awaited && decision.sourceFailed !== true
    }
    if (isDenied(next ??= yield* makeNext()) && !isDenied(node.rules)) delayed++
  }
  return [
    {
      effect: "silences",
      of: "subscriptions",
      count: subscriptions,
      detail: "for the topics that the access rules deny. Queued messages wait, but new ones are not queued"
    },
    disconnects(clients, "with a denied subscription (authorization.when_revoked)"),
    ...ofDelayed(delayed, "the access rules still deny the topic")
  ]
}
