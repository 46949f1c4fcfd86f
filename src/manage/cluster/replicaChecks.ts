// Finds the alerts about the replicas of stores, and says what waits in the replica of an absent member.
import { Effect } from "effect"
import { basename } from "node:path"
import { bytesText, counted } from "../../base/std/text.ts"
import { replicaKept, replicaMissing } from "../../cluster/alerts.ts"
import type { LocatedReplica } from "../../cluster/storeReplicas/StoreReplicas.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

const currencyTexts = {
  current: "It was current when its owner was last heard",
  unproven: "No running member knows whether it is current",
  behind: "It may lack the last commits"
}

const describe = ({ bytes, currency, holder, owner, waiting }: LocatedReplica): string => {
  const content = waiting === undefined
    ? bytesText(bytes)
    : `${counted(waiting.sessions, "session")} and ${counted(waiting.messages, "queued message")}`
  return `Its replica on ${holder} has ${content}. ${currencyTexts[currency]}. ` +
    `If the node is gone for good, recover that with: emqttd ctl cluster remove ${owner}`
}

/** Adds to the message about an absent member. */
export const withReplica = ({ storeReplicas }: ClusteredNode, member: string, message: string): string => {
  const replica = storeReplicas?.replicas.find(({ owner }) => owner === member)
  return replica === undefined ? message : `${message}. ${describe(replica)}`
}

const ofOwnReplica: AlertCheck<Parts<"clusteredNode">> = {
  kinds: [replicaMissing],
  *find({ clusteredNode: node }) {
    const lack = node?.storeReplicas?.lack
    if (node?.state !== "member" || node.lifecycle.isStopping || lack === undefined) return
    const { machines, self } = node.membership
    const others = [...node.links.peers.keys(), ...node.routes.others()].filter((name) => !machines.areSame(name, self))
    // A single machine cannot have a replica, and a cluster that is being upgraded may have no holder yet.
    if (lack.isWithoutHolder && (others.length === 0 || !node.version.isCurrent)) return
    const message = `${lack.reason}. The loss of this node's disk would lose acknowledged messages.`
    yield { kind: replicaMissing, subject: self, message, since: lack.since }
  }
}

const ofKeptReplicas: AlertCheck<Parts<"clusteredNode">> = {
  kinds: [replicaKept],
  probe: Effect.fnUntraced(function* ({ clusteredNode: node }) {
    if (node?.storeReplicas === undefined || node.state !== "member") return []
    const { membership, routes, storeReplicas: { holder, replicas } } = node
    const isMember = (name: string) => membership.status(name) !== undefined || routes.others().has(name)
    const orphans = replicas.filter(({ holder: on, isSealed, owner }) =>
      on === membership.self && !isSealed && !isMember(owner)
    )
    return [
      ...orphans.map((replica): Finding => ({
        kind: replicaKept,
        subject: replica.owner,
        message: `This node is no member any more. ${describe(replica)}`
      })),
      ...(yield* holder.listAside).map((folder): Finding => ({
        kind: replicaKept,
        subject: basename(folder),
        message: "Its owner has come back with another or an older store, as after a restore. " +
          `To get its messages, run: emqttd store export --data ${folder}. Then delete the folder.`
      }))
    ]
    // A data directory that cannot be read has its own alert.
  }, Effect.catchTag("StoreFailure", () => Effect.succeed([])))
}

export const replicaChecks = [ofOwnReplica, ofKeptReplicas]
