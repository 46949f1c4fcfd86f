// Finds the alerts about the other members, as this node sees them.
import { counted } from "../../base/std/text.ts"
import {
  clocksDiffer,
  clusterTrouble,
  linkRefused,
  memberDataLost,
  memberDown,
  memberStopped
} from "../../cluster/alerts.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"

const dayMillis = 86_400_000

/** The members to which this node has no link. */
export const absentMembers = ({ clusteredNode: node }: Parts<"clusteredNode">) =>
  [...node?.membership.table.members.values() ?? []].filter(({ name, status }) =>
    name !== node?.membership.self && node?.links.links.has(name) === false && status !== "left"
  )

const ofMembers: AlertCheck<Parts<"clusteredNode">> = {
  kinds: [memberDown, memberStopped, linkRefused],
  *find(node) {
    const { clusteredNode } = node
    if (clusteredNode === undefined) return
    const { guard, links, membership, reconciler: { awaited, hasDatabase } } = clusteredNode
    const refusals = [...guard?.refusals ?? [], ...links.olderNodes.obstacles]
    for (const { node: subject, reason, since } of refusals) {
      yield { kind: linkRefused, subject, message: `The link is refused: ${reason}.`, since }
    }
    // With database ownership, a recovery broker serves the sessions of an absent worker.
    const workers = hasDatabase ? [] : awaited.absentWorkers
    for (const { name, since } of workers) {
      const message = "This worker does not run, so clients that may have a session on it are refused. " +
        `The log has the cause. To give up its sessions, run: emqttd ctl cluster remove ${name}`
      yield { kind: memberDown, subject: name, message, since }
    }
    // A node that has started since then knows of a stop only from its peers.
    const stopped = new Set(awaited.members.flatMap(({ cause, name }) => cause === "stopped" ? [name] : []))
    for (const { name, since } of absentMembers(node)) {
      if (workers.some((one) => one.name === name)) continue
      const target = links.dialer.ofMember(name)
      yield {
        kind: membership.hasStopped(name) || stopped.has(name) ? memberStopped : memberDown,
        subject: name,
        message: `The link is down: ${(target?.lastReason || target?.lostBecause) ?? ""}`,
        since: target?.lostAt || since
      }
    }
  }
}

const ofClocks: AlertCheck<Parts<"clusteredNode" | "services">> = {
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
  ["cluster_facts_dropped_total", clusterTrouble, "cluster.max_facts is reached. Ended sessions can return."],
  ["cluster_receipts_dropped_total", clusterTrouble, "cluster.max_receipt_blocks is reached. Messages can come twice."]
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
  AlertCheck<Parts<"clusteredNode" | "services">>
> => [ofMembers, ofClocks, ofBounds(new Map())]
