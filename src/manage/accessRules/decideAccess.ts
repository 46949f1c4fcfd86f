// Decides one publish or subscription for `emqttd acl test`, the API and the dashboard. It calls the checks that a
// connection passes, in their order. It assumes that the login succeeds, and asks no plugin.
// Invariant: it changes nothing. test/manage/accessTest.test.ts compares it with a running broker.
import { Effect } from "effect"
import type { BanList } from "../../access/bans/BanList.ts"
import { refusalFor } from "../../access/bans/Bans.ts"
import { awaited } from "../../access/rules/AskedRules.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import { withClaims } from "../../access/rules/clientClaims.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import { type Action, afterRewrite, type Decision, type Subject } from "../../access/rules/Rule.ts"
import type { TenantGate } from "../../access/tenants/TenantGate.ts"
import type { Tenants } from "../../access/tenants/Tenants.ts"
import { byStoredUser } from "../../access/users/User.ts"
import type { UserDatabase } from "../../access/users/UserDatabase.ts"
import { innerFilter, newFilter } from "../../broker/connection/FilterRequest.ts"
import { decisionOn } from "../../broker/connection/RuleAsking.ts"
import { decisionOf } from "../../broker/publish/publish.ts"
import { TopicMapping } from "../../broker/publish/TopicRewriter.ts"
import { mountedFilter, mountpointFor, tenantMount } from "../../broker/session/mountpoint.ts"
import { withStreamRequest } from "../../broker/session/streams/streamRequests.ts"
import { validateSubscription } from "../../broker/session/subscriptions/subscriptionRequests.ts"
import { StreamDirectory } from "../../broker/stream/StreamDirectory.ts"
import { sessionIdOf } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { parseName, tenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import { zonedSettings } from "../../config/zonedSettings.ts"
import type { QoS, SubscriptionRequest } from "../../mqtt/Packet.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import { isSystemTopic } from "../../mqtt/Topic.ts"
import type { Parts } from "../server/NodeParts.ts"

/** The state of a running node, or that of its store. */
export interface AccessState {
  readonly settings: Settings
  readonly rules: InForce
  readonly users: UserDatabase
  readonly tenants: Tenants
  readonly tenantGate: TenantGate | undefined
  readonly bans: BanList
  /** In ms since 1970. */
  readonly systemTime: number
}

export const accessStateOf = (
  node: Parts<"authentication" | "bans" | "builtIn" | "rules" | "scheduler">
): AccessState => {
  const { authentication: { tenantGate }, bans, builtIn, rules, scheduler: { clock } } = node
  const { tenants, users } = builtIn
  const systemTime = clock.toSystemTime(clock.now())
  return { settings: builtIn.settings(), rules, users, tenants, tenantGate, bans: bans.list, systemTime }
}

export interface AskedClient {
  readonly clientId: string | undefined
  /** NAME or TENANT/NAME. */
  readonly userName: string | undefined
  readonly tenantName: string | undefined
  readonly address: string | undefined
  readonly listener: string | undefined
  readonly certificateName?: string | undefined
  readonly claims: Parameters<typeof withClaims>[1]
}

export interface AccessRequest {
  readonly action: Action
  readonly topic: string
  readonly qos: QoS
  readonly retain: boolean
}

/** The client as the broker knows it after its login. The caller checks that a named tenant exists. */
export const subjectOf = ({ settings, tenants, users }: AccessState, asked: AskedClient): Subject => {
  const { address = "127.0.0.1", certificateName, claims, listener = "tcp" } = asked
  const own = settings.listeners.find(({ name }) => name === listener)?.authentication ?? []
  const links = (own.length > 0 ? own : settings.authentication.links).filter((link) => link !== "anonymous")
  const given = asked.userName ? parseName(asked.userName, asked.tenantName).full : undefined
  const isByClientId = settings.auth_users.key === "client_id"
  const stored = users.find((isByClientId ? asked.clientId : given) ?? "")
  const isOfTenant = asked.tenantName === undefined ||
    asked.tenantName === (stored?.tenant && tenantNameOf(stored.tenant))
  const login = links.includes(byStoredUser) && claims === undefined && isOfTenant ? stored : undefined
  const client = { clientId: asked.clientId ?? stored?.clientId ?? "client", address, listener, certificateName }
  if (login !== undefined) {
    const { superuser, tenant } = login
    return { ...client, userName: isByClientId ? undefined : given, tenant, superuser, by: byStoredUser }
  }
  const tenantName = asked.tenantName ?? tenants.claimedBy(given)
  const tenant = tenantName === undefined ? undefined : tenants.keyOf(tenantName) ?? tenantKey(tenantName, 1)
  // The grant of a source holds only if no other source could verify this login.
  const sources = links.filter((link) => link !== byStoredUser)
  const source = sources.length === 1 && settings.jwt_issuers.length === 0 ? sources[0] : undefined
  const by = given === undefined && claims === undefined && tenant === undefined ? "anonymous" : source
  return withClaims({ ...client, userName: given, tenant, superuser: false, by }, claims)
}

const denial = (by: string): Decision => ({ allowed: false, file: undefined, line: 0, by })

/** Returns the mount point, or the reason why the client cannot connect. */
const connect = (state: AccessState, subject: Subject): string | Decision => {
  const { bans, settings, systemTime, tenantGate, tenants, users } = state
  const { clientId, listener, tenant, userName } = subject
  const template = settings.listeners.find(({ name }) => name === listener)?.mountpoint ?? ""
  const mountpoint = tenant === undefined ? mountpointFor(template, clientId, userName) : tenantMount(tenant).mountpoint
  if (mountpoint === undefined) return denial(`the client has no name for listeners.${listener}.mountpoint`)
  const ban = bans.find(subject, systemTime)
  // The first login may create the tenant.
  const isNew = tenant !== undefined && tenants.recordOf(tenantNameOf(tenant)) === undefined
  const refusal = (ban && refusalFor(ban)) ?? users.refusalOf(subject, settings.auth_users.key) ??
    (tenantGate?.isInUse === true && !isNew ? tenantGate.refusalAt(subject, mountpoint) : undefined)
  return refusal === undefined ? mountpoint : denial(refusal.reason)
}

interface Connected {
  readonly subject: Subject
  readonly mountpoint: string
  readonly permissions: Permissions
}

const publish = ({ settings, systemTime }: AccessState, client: Connected, request: AccessRequest): Decision => {
  const { mountpoint, permissions, subject } = client
  const { qos, retain } = request
  const destination = new TopicMapping(settings).destinationOf(request.topic, subject, systemTime)
  if ("error" in destination) return denial(`the topic is refused: ${destination.error}`)
  const { replaced } = destination
  const before = replaced === undefined ? undefined : permissions.publish(replaced, qos, retain)
  if (before?.allowed === false) return before
  const topic = mountpoint + destination.topic
  const publisher = sessionIdOf(subject.clientId, subject.tenant)
  const message = { publisher, qos, retain, topic, topicName: { isSystem: isSystemTopic(topic) } }
  const after = decisionOf(permissions, mountpoint, message)
  return after.allowed || after === awaited || replaced === undefined ? after : afterRewrite(after, destination.topic)
}

const subscribe = (state: AccessState, client: Connected, { qos, topic }: AccessRequest): Decision => {
  const { mountpoint, permissions, subject } = client
  const zone = state.settings.listeners.find(({ name }) => name === subject.listener)?.zone ?? ""
  const settings = zonedSettings(state.settings, zone)
  const streams = new StreamDirectory(state.tenants, settings.streams)
  const requester = { subject, services: { settings, streams, rewriter: new TopicMapping(state.settings) } }
  const topicFilter = newFilter(topic, requester)
  if (typeof topicFilter !== "string") return denial(`the filter cannot be rewritten: ${topicFilter.error}`)
  const options = { qos, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const
  const written: SubscriptionRequest = { ...options, topicFilter }
  const rewritten = topicFilter === topic ? written : { ...written, replaced: innerFilter(topic, requester) }
  const request = withStreamRequest({ settings, streams, now: state.systemTime }, client, rewritten)
  if (request.streamError !== undefined) return denial(`the filter is refused: ${request.streamError}`)
  const mounted = mountedFilter(settings, mountpoint, request.topicFilter)
  const granted = validateSubscription(settings, { ...request, topicFilter: mounted }, 0)
  if (typeof granted !== "number") return decisionOn(request, permissions)
  const isListed = settings.access.refusedSubscriptions.includes(mounted)
  return denial(isListed ? "access.refused_subscriptions" : `the filter is refused: ${reasonName(granted)}`)
}

export const decideAccess = Effect.fnUntraced(function* (state: AccessState, subject: Subject, request: AccessRequest) {
  const mountpoint = connect(state, subject)
  if (typeof mountpoint !== "string") return mountpoint
  const permissions = new Permissions(state.rules, subject, 0)
  const decide = request.action === "publish" ? publish : subscribe
  while (true) {
    const decision = decide(state, { subject, mountpoint, permissions }, request)
    if (decision !== awaited) return decision
    yield* Effect.callback<void>((resume) => Effect.sync(permissions.fetch(() => resume(Effect.void))))
  }
})
