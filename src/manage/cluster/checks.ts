// Finds the alerts about the other members, as this node sees them.
import { Effect } from "effect"
import { counted, someOf } from "../../base/std/text.ts"
import {
  clocksDiffer,
  clusterTrouble,
  linkRefused,
  memberAlone,
  memberBehind,
  memberDataLost,
  memberDown,
  memberStopped,
  storeAdopted
} from "../../cluster/alerts.ts"
import type { Target } from "../../cluster/links/Dialer.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { readOtherNodes, readStoredMember } from "../../store/workers/storedMember.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { withReplica } from "./replicaChecks.ts"
import { fillVacancies, openVacancies, vacancyKind } from "./Vacancy.ts"

const dayMillis = 86_400_000

/** The members to which this node has no link. */
export const absentMembers = ({ clusteredNode: node }: Parts<"clusteredNode">) =>
  node?.membership.all.filter(({ name }) => name !== node.membership.self && !node.links.links.has(name)) ?? []

export const whyUnlinked = (target: Target | undefined): string =>
  target?.lastReason || target?.lostBecause || "this node has not reached it since its start"

/**
 * With database ownership, the other workers of this node that do not run. Only the settings show that such a worker is
 * missing: its recovery broker leaves the cluster, and a running worker fills its vacancy.
 */
const adoptedWorkers = ({ clusteredNode: node }: Parts<"clusteredNode">) =>
  node?.state !== "member" || node.lifecycle.isStopping || node.links.identity.database === ""
    ? []
    : [...node.membership.machines.workers].filter((name) =>
      !node.links.peers.has(name) || !node.introductions.isOwnProcess(name)
    )

const ofMembers: AlertCheck<Parts<"builtIn" | "clusteredNode" | "services">> = {
  kinds: [memberDown, memberStopped, linkRefused],
  *find(node) {
    const { clusteredNode } = node
    if (clusteredNode === undefined) return
    const { guard, links, membership, reconciler: { awaited, policy } } = clusteredNode
    for (const { node: subject, reason, since } of guard?.refusals ?? []) {
      yield { kind: linkRefused, subject, message: `The link is refused: ${reason}.`, since }
    }
    if (clusteredNode.state === "left") return
    const workers = policy.awaitsAbsentWorkers ? awaited.absentWorkers : []
    for (const { name, since } of workers) {
      const message = "This worker does not run, so clients that may have a session on it are refused. " +
        `The log has the cause. To give up its sessions, run: emqttd ctl cluster remove ${name}`
      yield { kind: memberDown, subject: name, message, since }
    }
    const reported = new Set(workers.map(({ name }) => name))
    for (const name of adoptedWorkers(node)) {
      if (reported.has(name)) continue
      reported.add(name)
      const message = "This worker does not run. Other members adopt its sessions, but the node has one worker less."
      const advice = "Remove the cause that the node's log names, or lower node.workers and restart the node."
      yield { kind: memberDown, subject: name, message, own: { advice } }
    }
    const vacancies = node.builtIn.records.of(vacancyKind)
    if (clusteredNode.state === "member") fillVacancies(vacancies, clusteredNode)
    for (const { name, since, was_stopped } of openVacancies(vacancies)) {
      if (reported.has(name)) continue
      reported.add(name)
      yield {
        kind: was_stopped ? memberStopped : memberDown,
        subject: name,
        message: "Other members adopt its sessions, but the cluster has one node less until it returns or is replaced.",
        since: node.services.scheduler.clock.fromSystemTime(since)
      }
    }
    // A node that has started since then knows of a stop only from its peers. Nodes that have stopped together need
    // some time to start again.
    const stopped = new Set(
      awaited.members.flatMap(({ cause, name }) => ["stopped", "unseen"].includes(cause) ? [name] : [])
    )
    for (const { name, since } of absentMembers(node)) {
      if (reported.has(name)) continue
      const target = links.dialer.ofMember(name)
      yield {
        kind: membership.hasStopped(name) || stopped.has(name) ? memberStopped : memberDown,
        subject: name,
        message: withReplica(clusteredNode, name, `The link is down: ${whyUnlinked(target)}`),
        since: target?.lostAt || since
      }
    }
  }
}

/** A start in a cluster ends the mark of the restore. Until then the store does not change, so it is read once. */
const ofRestore = (others?: ReadonlyArray<string>): AlertCheck<Parts<"clusteredNode" | "engine">> => ({
  kinds: [memberAlone],
  probe: Effect.fnUntraced(function* ({ clusteredNode, engine }) {
    if (clusteredNode !== undefined || engine === undefined) return []
    others ??= (yield* readStoredMember(engine))?.since === "restored" ? yield* readOtherNodes(engine) : []
    const message = `Its backup is from a cluster with ${someOf(others)}. It shares no sessions or messages with them.`
    return others.length === 0 ? [] : [{ kind: memberAlone, subject: thisNode, message }]
    // A store that fails has its own alert, and the next probe reads it again.
  }, Effect.catchTag("StoreFailure", () => Effect.succeed([])))
})

const ofAdoptedStores: AlertCheck<Parts<"clusteredNode" | "currentSettings">> = {
  kinds: [storeAdopted],
  probe: Effect.fnUntraced(function* ({ clusteredNode, currentSettings }) {
    if (clusteredNode === undefined) return []
    const { foldersSetAside } = yield* Effect.promise(() => import("../../store/sqlite/adoptedStores.ts"))
    const message = "The cluster had adopted the store in this folder, so the node has begun with an empty one."
    const folders = yield* foldersSetAside(currentSettings.node.dataDir)
    return folders.map((subject) => ({ kind: storeAdopted, subject, message }))
    // A data directory that cannot be read has its own alert.
  }, Effect.catchTag("StoreFailure", () => Effect.succeed([])))
}

const ofRecords: AlertCheck<Parts<"clusteredNode" | "currentSettings" | "services">> = {
  kinds: [memberBehind],
  *find(node) {
    for (const { cause, records: { isFull, kind: { title }, limit } } of node.clusteredNode?.records.lags ?? []) {
      const reason = cause === "clock"
        ? "Their timestamps are more than a day ahead of its clock. Correct the clocks."
        : isFull
        ? `It has reached its limit of ${limit}. Raise the limit, or delete some.`
        : "It cannot read or store them. Check its log, and upgrade it if the others have a later release."
      const message =
        `It refuses changes of ${title} that other members have, so it may let other clients in. ${reason}`
      yield { kind: memberBehind, subject: `${title} on ${nodeName(node)}`, message }
    }
  }
}

const ofClocks: AlertCheck<Parts<"clusteredNode" | "currentSettings" | "services">> = {
  kinds: [clocksDiffer],
  *find(node) {
    const clocks = node.clusteredNode?.clocks
    if (clocks === undefined) return
    const self = nodeName(node)
    if (clocks.isRejecting) {
      const message =
        `Timestamps of the cluster are more than a day ahead of it. ${clocks.rejectionEffect} Correct the clocks.`
      yield { kind: clocksDiffer, subject: `clock of ${self}`, message }
    }
    for (const [peer, { millis, since }] of clocks.skewed) {
      const [ahead, behind] = millis > 0 ? [peer, self] : [self, peer]
      const distance = counted(Math.round(Math.abs(millis) / 1000), "second")
      const effect = Math.abs(millis) < dayMillis
        ? ""
        : ` Changes and sessions of ${behind} can lose against older ones.`
      const message = `The first is ${distance} ahead.${effect} Synchronize the clocks, for example with NTP.`
      yield { kind: clocksDiffer, subject: `clocks of ${ahead} and ${behind}`, message, since }
    }
  }
}

/** The protocols of the cluster only count what they drop at these bounds. */
const bounds = [
  ["cluster_gaps_dropped_total", memberDataLost, "Sessions have moved while too many nodes were offline."],
  [
    "cluster_facts_dropped_total",
    clusterTrouble,
    "cluster.max_facts is reached. Ended sessions can return, and merging ones can lose messages."
  ],
  ["cluster_receipts_dropped_total", clusterTrouble, "cluster.max_receipt_blocks is reached. Messages can come twice."],
  [
    "cluster_tombstones_dropped_total",
    clusterTrouble,
    "An absent member can bring back deleted retained messages and bans."
  ]
] as const

/** Turns the growth of these counters into events, so it finds no lasting condition. */
const ofBounds = (reported: Map<string, number>): AlertCheck<Parts<"services">> => ({
  kinds: [],
  find(node) {
    const { counters, log } = node.services
    for (const [counter, kind, message] of bounds) {
      const count = counters[counter] - (reported.get(counter) ?? 0)
      if (count === 0) continue
      reported.set(counter, counters[counter])
      log.alerts.report(kind, thisNode, message, count)
    }
    return []
  }
})

export const makeChecks = (): ReadonlyArray<
  AlertCheck<Parts<"builtIn" | "clusteredNode" | "currentSettings" | "engine" | "services">>
> => [ofMembers, ofRestore(), ofAdoptedStores, ofRecords, ofClocks, ofBounds(new Map())]
