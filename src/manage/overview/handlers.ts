// Returns the load that LoadRecorder.ts has recorded, and finds what needs attention.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { basename } from "node:path"
import { rejectionEffect } from "../../cluster/PeerClocks.ts"
import { shownId } from "../../config/sessionIds.ts"
import { expiresWithin } from "../../listener/expiring.ts"
import { briefRefusal, describeRefusal } from "../../metrics/describeEvent.ts"
import type { Work } from "../../otp/inSlices.ts"
import { withoutPort } from "../../platform/hostPort.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { counted } from "../../std/text.ts"
import { lockAdvice, lockReason } from "../../store/Losses.ts"
import { noticeDisplacedFiles } from "../../store/noticeDisplacedFiles.ts"
import { listBridges } from "../bridges/handlers.ts"
import { clusterStatus } from "../cluster/handlers.ts"
import { settingsConcerns } from "../config/settingsConcerns.ts"
import type { ListedMessageRule } from "../messageRules/api.ts"
import { listMessageRules } from "../messageRules/handlers.ts"
import { expiriesOf } from "../metrics/processMetrics.ts"
import { listPlugins } from "../plugins/handlers.ts"
import type { Handlers } from "../server/Handlers.ts"
import { type ManagedNode, nodeName, runInSlices } from "../server/ManagedNode.ts"
import { atMost } from "../server/pageResponse.ts"
import { type LostConnection, recordersOf } from "../server/recorders.ts"
import { type Concern, concernKinds, type CurvesResponse, type FoundConcern, type OverviewApi } from "./api.ts"
import type { DropCounter } from "./LoadRecorder.ts"

export const handlers: Handlers<typeof OverviewApi> = (node) => ({
  load: () => Effect.succeed(recordersOf(node).load.current),
  // These two responses bypass the schema, which would check thousands of numbers.
  history: () => Effect.succeed(HttpServerResponse.jsonUnsafe(recordersOf(node).load.history)),
  curves: ({ query: { kind = "broker", name = "", range = "hour" } }) => {
    const { curves, load } = recordersOf(node)
    const response: CurvesResponse = { ...load.curvesOf(kind, name, range), left_out: curves.leftOut }
    return Effect.succeed(HttpServerResponse.jsonUnsafe(response))
  },
  attention: () => Effect.map(findConcerns(node), (concerns) => ({ concerns }))
})

const maxOfKind = 5
const recentMillis = 5 * 60_000
const dayMillis = 86_400_000
const certificateDays = 30
const manyReconnects = 3
const longQueue = 500

/**
 * Finds what needs the attention of an operator on this node, and says it in sentences. The response has at most five
 * concerns of each kind.
 */
const findConcerns = Effect.fnUntraced(function* (node: ManagedNode) {
  yield* noticeDisplacedFiles(node.engine, node.services.journal)
  const found: ReadonlyArray<FoundConcern> = [
    ...ofLosses(node),
    ...ofNode(node),
    ...ofBackups(node),
    ...ofClock(node),
    ...ofSkew(node),
    ...settingsConcerns(node),
    ...yield* ofExtensions(node),
    ...yield* runInSlices(node, () => ofClientCertificates(node)),
    ...ofDrops(node),
    ...ofRemoved(node),
    ...yield* runInSlices(node, () => ofQueues(node.sessions)),
    ...ofGroups(node),
    ...ofControlCharacters(node),
    ...ofConnections(node)
  ]
  return concernKinds.flatMap((kind) => found.filter((one) => one.kind === kind).slice(0, maxOfKind))
    .map(({ since, ...one }): Concern => ({ ...one, node: nodeName(node), since: since ? Math.round(since) : null }))
})

function* ofLosses(node: ManagedNode): Iterable<FoundConcern> {
  const { all: [oldest, ...others], isLocked } = node.losses
  if (oldest === undefined) return
  const message = isLocked
    ? `Clients are refused, because ${lockReason}. ${lockAdvice}.`
    : `Damage has cost data in ${counted(others.length + 1, "place")}. \`emqttd ctl store status\` lists the losses.`
  yield { kind: "store", subject: `losses of ${nodeName(node)}`, message, since: oldest.foundAt }
}

function* ofBackups(node: ManagedNode): Iterable<FoundConcern> {
  const { failure, lastAt } = node.backupStatus() ?? {}
  if (failure === undefined) return
  const last = lastAt === undefined
    ? "There is no backup yet."
    : `The last one is of ${new Date(lastAt).toISOString()}.`
  const message = `The scheduled backup fails: ${failure.reason}. ${last}`
  yield { kind: "store", subject: `backup of ${nodeName(node)}`, message, since: failure.since }
}

/** Earlier releases reject a new kind of concern, so the clock counts as a setting. */
function* ofClock(node: ManagedNode): Iterable<FoundConcern> {
  const { isSystemSet, lastStep, now, toSystemTime } = node.services.scheduler.clock
  const about = { kind: "settings", subject: `system clock of ${nodeName(node)}` } as const
  if (!isSystemSet) yield { ...about, message: "It is not set. Timestamps are wrong, and downtime does not count." }
  else if (lastStep !== undefined && now() - lastStep.at < dayMillis) {
    const step = counted(Math.round(Math.abs(lastStep.millis) / 1000), "second")
    const message = `It was set ${lastStep.millis < 0 ? "back" : "forward"} by ${step}. Nothing expires early.`
    yield { ...about, message, since: toSystemTime(lastStep.at) }
  }
}

function* ofSkew(node: ManagedNode): Iterable<FoundConcern> {
  const clocks = node.clusteredNode?.clocks
  if (clocks === undefined) return
  const self = nodeName(node)
  if (clocks.isRejecting) {
    const message = `Timestamps of the cluster are more than a day ahead of it. ${rejectionEffect} Correct the clocks.`
    yield { kind: "member", subject: `clock of ${self}`, message }
  }
  for (const [peer, { millis, since }] of clocks.skewed) {
    const [ahead, behind] = millis > 0 ? [peer, self] : [self, peer]
    const distance = counted(Math.round(Math.abs(millis) / 1000), "second")
    const effect = Math.abs(millis) < dayMillis ? "" : ` Changes and sessions of ${behind} can lose against older ones.`
    yield {
      kind: "member",
      subject: `clocks of ${ahead} and ${behind}`,
      message: `The first is ${distance} ahead.${effect} Synchronize the clocks, for example with NTP.`,
      since: node.services.scheduler.clock.toSystemTime(since)
    }
  }
}

function* ofNode(node: ManagedNode): Iterable<FoundConcern> {
  const { budget, journal: { failing }, scheduler: { clock } } = node.services
  const ofStore = failing === null ? budget.concern : `The store cannot write: ${failing.message}`
  if (ofStore !== undefined) yield { kind: "store", subject: nodeName(node), message: ofStore }
  for (const { refused, setting, since } of node.overload.reachedLimits) {
    const message = `The broker has refused ${counted(refused, "client")} because of this limit.`
    yield { kind: "limit", subject: setting, message, since: clock.toSystemTime(since) }
  }
  for (const { node: subject, reason, since } of node.clusteredNode?.guard?.refusals ?? []) {
    yield { kind: "member", subject, message: `The link is refused: ${reason}.`, since: clock.toSystemTime(since) }
  }
  const members = node.clusteredNode === undefined ? [] : clusterStatus(node, node.clusteredNode).members
  const { reconciler } = node.clusteredNode ?? {}
  // With database ownership, a recovery broker serves the sessions of an absent worker.
  const workers = reconciler === undefined || reconciler.hasDatabase ? [] : reconciler.awaited.absentWorkers
  for (const { name, since } of workers) {
    const message = "This worker does not run, so clients that may have a session on it are refused. " +
      `The log has the cause. To give up its sessions, run: emqttd ctl cluster remove ${name}`
    yield { kind: "member", subject: name, message, since: clock.toSystemTime(since) }
  }
  for (const { link, link_fault, link_since, name, since, status } of members) {
    if (link !== "down" || status === "left" || workers.some((one) => one.name === name)) continue
    yield { kind: "member", subject: name, message: `The link is down: ${link_fault}`, since: link_since ?? since }
  }
  yield* ofAcme(node)
  for (const { file, reason } of node.renewalFailures()) {
    const subject = `${basename(file)} on ${nodeName(node)}`
    yield { kind: "certificate", subject, message: `The renewal has failed: ${reason}` }
  }
  for (const expiry of expiriesOf(node)) {
    if (!expiresWithin(expiry, certificateDays, Date.now())) continue
    const { at, of, setting, table } = expiry
    const days = Math.ceil((at - Date.now()) / dayMillis)
    const message = days > 0 ? `It expires within ${counted(days, "day")}.` : "It has expired."
    yield { kind: "certificate", subject: `${table}.${setting}`, message: of === "" ? message : `${of}: ${message}` }
  }
}

function* ofAcme(node: ManagedNode): Iterable<FoundConcern> {
  const status = node.acmeStatus()
  if (status === undefined) return
  const { failure, renewsAt } = status
  if (failure === undefined) {
    if (renewsAt === undefined) {
      yield { kind: "certificate", subject: "acme", message: "The broker waits for its certificate." }
    }
    return
  }
  const { reason, retryAt, since = 0 } = failure
  if (retryAt === undefined) {
    yield { kind: "certificate", subject: `acme on ${nodeName(node)}`, message: `The node cannot order: ${reason}` }
    return
  }
  const seconds = Math.max(0, Math.ceil((retryAt - Date.now()) / 1000))
  const message = `The ${
    renewsAt === undefined ? "order" : "renewal"
  } has failed: ${reason} (next attempt in ${seconds} s)`
  yield { kind: "certificate", subject: "acme", message, since }
}

/** An expired certificate stays in the list for as long as the warning before has lasted. */
function* ofClientCertificates({ builtIn: { clientCertificates } }: ManagedNode): Work<ReadonlyArray<FoundConcern>> {
  const found: Array<FoundConcern> = []
  for (const { expires_at, name, revoked_at, serial } of atMost(clientCertificates.size, clientCertificates.values())) {
    yield 1
    const days = Math.ceil((expires_at - Date.now()) / dayMillis)
    if (revoked_at !== null || Math.abs(days) > certificateDays) continue
    const when = days > 0 ? `It expires within ${counted(days, "day")}.` : "It has expired."
    const message = `${when} Issue a new one, and then run: emqttd ctl certificates revoke --serial ${serial}`
    if (found.push({ kind: "certificate", subject: `client certificate ${name}`, message }) === maxOfKind) break
  }
  return found
}

const problemsOf = (rule: ListedMessageRule): ReadonlyArray<string> => {
  const { last_unreadable: last, reason, set_aside, state, unreadable = 0, warnings: [warning] = [] } = rule
  if (rule.retry_seconds !== undefined) return [reason, `(next attempt within ${rule.retry_seconds} s)`]
  if (state === "troubled" || state === "faulty") return [reason]
  const tooLarge = rule.dropped["too_large"] ?? 0
  return [
    set_aside > 0 && `Its sink has refused ${counted(set_aside, "result")}.`,
    last !== undefined && Date.now() - last.at < dayMillis &&
    `It could not read ${
      counted(unreadable, "payload")
    } as JSON. The last one: ${last.reason} at position ${last.position}.`,
    tooLarge > 0 && `It has dropped the results of ${counted(tooLarge, "message")} at a limit, which the log names.`,
    warning !== undefined && state !== "disabled" && `It has a warning: ${warning}`
  ].filter((problem) => problem !== false)
}

const ofExtensions = Effect.fnUntraced(function* (node: ManagedNode) {
  const found: Array<FoundConcern> = []
  for (const { last_failure, name: subject, nearly_full, since, state } of yield* listBridges(node)) {
    if ((state === "waiting" || state === "connecting") && last_failure !== null) {
      found.push({ kind: "bridge", subject, message: `It is not connected: ${last_failure.reason}`, since })
    } else if (nearly_full.length > 0) found.push({ kind: "bridge", subject, message: "Its queue is nearly full." })
  }
  for (const rule of yield* listMessageRules(node)) {
    const message = problemsOf(rule).join(" ")
    if (message !== "") found.push({ kind: "message_rule", subject: rule.name, message })
  }
  for (const { name: subject, reason, state } of listPlugins(node, false)) {
    if (state === "off" || state === "faulty") found.push({ kind: "plugin", subject, message: reason })
  }
  return found
})

/** The other reasons are a normal part of MQTT, such as the end of a session. */
const dropReasons: Partial<Record<DropCounter, string>> = {
  deliveries_dropped_queue_full_total: "the queue of a subscriber was full",
  deliveries_dropped_congested_total: "a subscriber read too slowly",
  deliveries_dropped_mailbox_full_total: "a session could not keep up",
  deliveries_dropped_too_large_total: "a subscriber takes only smaller packets",
  forward_dropped_qos0_total: "another node was slow or away",
  forward_dropped_full_total: "the outbox for another node was full",
  forward_dropped_dead_total: "another node was dead",
  forward_dropped_removed_total: "another node was removed",
  forward_dropped_too_long_total: "the link to another node takes only smaller ones"
}

function* ofDrops(node: ManagedNode): Iterable<FoundConcern> {
  for (const [counter, { count, since }] of recordersOf(node).load.drops) {
    const reason = dropReasons[counter]
    if (reason === undefined) continue
    yield {
      kind: "dropped",
      subject: counter.replace(/^deliveries_|dropped_|_total$/g, ""),
      message: `The broker has dropped ${counted(count, "message")}, because ${reason}.`,
      since: node.services.scheduler.clock.toSystemTime(since)
    }
  }
}

/** The queue of a bridge or rule expires only after its removal from the settings. No other list shows it then. */
function* ofRemoved(node: ManagedNode): Iterable<FoundConcern> {
  const { now } = node.services.scheduler
  for (const { clientId, expiresAt, kind, owed } of node.sessions.ofBridgesAndRules()) {
    if (owed === 0 || expiresAt === Infinity) continue
    const days = counted(Math.ceil((expiresAt - now) / dayMillis), "day")
    yield {
      kind: "queue",
      subject: clientId,
      message: `This ${kind} is not in the settings any more. The broker keeps its ${
        counted(owed, "message")
      } for ${days}, in case it comes back.`
    }
  }
}

function* ofGroups(node: ManagedNode): Iterable<FoundConcern> {
  for (const queue of node.services.groups.values()) {
    const { size } = queue.lines
    if (size < longQueue) continue
    const reason = queue.counts.reachable === 0 ? "no member is connected" : "its members read too slowly"
    yield { kind: "queue", subject: queue.key, message: `${size} messages wait for this group, because ${reason}.` }
  }
}

function* ofQueues(sessions: Sessions): Work<ReadonlyArray<FoundConcern>> {
  let longest: ReadonlyArray<{ readonly clientId: string; readonly owed: number; readonly isAway: boolean }> = []
  for (const { client, clientId, owed } of atMost(sessions.clientCount, sessions.ofClients())) {
    yield 1
    if (owed < longQueue || owed <= (longest[maxOfKind - 1]?.owed ?? 0)) continue
    longest = [...longest, { clientId: shownId(clientId), owed, isAway: client === null }]
      .sort((one, other) => other.owed - one.owed).slice(0, maxOfKind)
  }
  return longest.map(({ clientId, isAway, owed }) => ({
    kind: "queue",
    subject: clientId,
    client_id: clientId,
    message: `${owed} messages wait, because the client ${isAway ? "is away" : "reads too slowly"}.`
  }))
}

/** Strict subscribers disconnect at such a topic. A retained message comes again at each reconnect. */
function* ofControlCharacters({ currentSettings, services }: ManagedNode): Iterable<FoundConcern> {
  const { publish: { hooks: { lastWithControl: last } }, retainer, scheduler: { clock, now } } = services
  const retained = [...retainer.topicsWithControl].flatMap((topic) => retainer.get(topic) ?? [])
  const isRecent = last !== undefined && now - last.receivedAt < recentMillis &&
    !retainer.topicsWithControl.has(last.topic)
  for (const one of isRecent ? [...retained, last] : retained) {
    const publisher = shownId(one.publisher)
    yield {
      kind: "reconnecting",
      subject: `topic ${JSON.stringify(one.topic.slice(0, 200))}`,
      client_id: publisher || undefined,
      message: `It has a control character, at which strict subscribers disconnect. Its publisher is "${publisher}".` +
        (one === last ? "" : " Delete its retained message.") +
        (currentSettings.connection.refusesControl ? "" : " Set connection.refuse_control_characters = true."),
      since: clock.toSystemTime(one.receivedAt)
    }
  }
}

const addressOf = ({ address, info: { peer = "" } }: LostConnection): string => address || withoutPort(peer)

const reasonOf = (lost: LostConnection | undefined): string => lost === undefined ? "" : describeRefusal(lost.info)

const maxOtherReasons = 3

/** Many devices may share one address, and each may have its own reason. The latest comes first. */
const otherReasons = (all: ReadonlyArray<LostConnection>): string => {
  const [, ...others] = new Set(all.map(({ info }) => briefRefusal(info)).reverse())
  const more = others.length > maxOtherReasons ? `; and ${others.length - maxOtherReasons} more` : ""
  return others.length === 0 ? "" : `. Other reasons: ${others.slice(0, maxOtherReasons).join("; ")}${more}`
}

function* ofConnections(node: ManagedNode): Iterable<FoundConcern> {
  const { clock, now } = node.services.scheduler
  const recent = recordersOf(node).lost.since(now - recentMillis)
  const mostFrequent = (event: string, subjectOf: (one: LostConnection) => string) =>
    [...Map.groupBy(recent.filter(({ info }) => info.event === event), subjectOf)]
      .sort(([, one], [, other]) => other.length - one.length).slice(0, maxOfKind)
  const described = (all: ReadonlyArray<LostConnection>, what: string, rest = "") => ({
    message: `${counted(all.length, "connection")} ${what}. Last reason: ${reasonOf(all.at(-1))}${rest}`,
    since: clock.toSystemTime(all[0]?.at ?? now),
    client_id: all.at(-1)?.clientId || undefined
  })
  for (const [subject, all] of mostFrequent("disconnected", ({ clientId }) => clientId)) {
    if (subject !== "" && (all.length >= manyReconnects || all.at(-1)?.info.advice !== undefined)) {
      yield { kind: "reconnecting", subject, ...described(all, "lost") }
    }
  }
  for (const [subject, all] of mostFrequent("publish_denied", ({ clientId }) => clientId)) {
    yield { kind: "refused", subject, ...described(all, "may be stuck") }
  }
  for (const [subject, all] of mostFrequent("refused", addressOf)) {
    yield { kind: "refused", subject, ...described(all, "refused", otherReasons(all)) }
  }
}
