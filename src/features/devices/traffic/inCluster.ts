// Traffic stays on the node that has counted it, until that node leaves. A reader asks all members for their records.
import { Effect } from "effect"
import { inSlices } from "../../../base/otp/inSlices.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { PreparedNode } from "../../../manage/cluster/ClusteredNode.ts"
import { giveToFirst } from "../../../manage/cluster/giveToFirst.ts"
import type { Missing } from "../../../manage/combining.ts"
import { asRefused } from "../../../manage/errors.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import type { Receivers } from "../../../store/StoredState.ts"
import type { Selection } from "./DeviceTraffic.ts"
import { readRecords, sumsBy, type TrafficRecord, writeRecords } from "./TrafficRecord.ts"
import { trafficOn } from "./TrafficService.ts"

const limitMillis = 30_000

const readRequest = requestKind<Selection, Buffer>("traffic read", {
  limitMillis,
  response: { write: (bytes) => bytes, read: (bytes) => bytes }
})
/** The response comes when the records are on disk. */
const moveRequest = requestKind<ReadonlyArray<TrafficRecord>, void>("traffic move", { limitMillis })
const eraseRequest = requestKind<ReadonlyArray<string>, void>("traffic erase", { limitMillis })

type Failing<A> = Effect.Effect<A, { readonly message: string }>

/** Records that move could be missed on both nodes. */
const unlessLeaving = <A>({ clusteredNode }: Parts<"clusteredNode">, task: Failing<A>): Failing<A> =>
  Effect.suspend(() => clusteredNode?.state === "leaving" ? Effect.fail({ message: "it leaves the cluster" }) : task)

/** Serves the other members. Returns the hand-over, which never keeps this node from leaving. */
export const serveTraffic = (
  cluster: PreparedNode,
  node: Parts<"clusteredNode" | "extensions" | "log" | "scheduler">
) => {
  const [{ requests }, traffic] = [cluster, trafficOn(node)]
  const run = <A>(task: Failing<A>) => Effect.runPromise(Effect.mapError(task, asRefused))
  const encode = (records: ReadonlyArray<TrafficRecord>) => inSlices(node.scheduler, () => writeRecords(records))
  requests.serve(readRequest, (selection) => run(unlessLeaving(node, Effect.flatMap(traffic.read(selection), encode))))
  requests.serve(moveRequest, (records) => run(unlessLeaving(node, traffic.moveIn(records))))
  requests.serve(eraseRequest, (clientIds) => run(traffic.eraseDevices(clientIds)))
  traffic.eraseOnOthers.set(Effect.fnUntraced(function* (clientIds) {
    for (const member of clientIds.length === 0 ? [] : othersOf(cluster)) {
      const result = yield* Effect.promise(() => requests.ask(eraseRequest, member, clientIds))
      if ("response" in result || result.error === "unsupported") continue
      node.log.warning("cluster: a node keeps the traffic of removed devices", { member, ...result }, upkeepFailed)
    }
  }))
  return (receivers: Receivers): Effect.Effect<void> =>
    traffic.moveOut((records) => giveToFirst(receivers(), (peer) => requests.ask(moveRequest, peer, records))).pipe(
      Effect.catch(({ message: reason }) =>
        Effect.sync(() =>
          node.log.warning("cluster: the traffic of devices is not handed over", { reason }, upkeepFailed)
        )
      )
    )
}

/** After its start, a node knows absent members only from its store. */
const othersOf = ({ otherNodes, routes }: PreparedNode) => [...new Set([...otherNodes.members(), ...routes.others()])]

/** Adds up the selected records of all members. `groupOf` gets the key of a record. */
export const gatherTraffic = Effect.fnUntraced(function* (
  node: Parts<"clusteredNode" | "currentSettings" | "extensions" | "scheduler">,
  selection: Selection,
  groupOf: (key: string) => string
) {
  const { clusteredNode: cluster } = node
  const [ofNodes, missing]: [Array<Iterable<TrafficRecord>>, Array<Missing>] = [[], []]
  const own = Effect.match(unlessLeaving(node, trafficOn(node).read(selection)), {
    onSuccess: (records) => ofNodes.push(records),
    onFailure: ({ message: reason }) => missing.push({ node: nodeName(node), reason })
  })
  const others = cluster === undefined || cluster.state === "left" ? [] : othersOf(cluster).map((member) =>
    Effect.map(
      Effect.promise(() => cluster.requests.ask(readRequest, member, selection)),
      (result) =>
        "response" in result
          ? ofNodes.push(readRecords(result.response))
          : missing.push({ node: member, reason: result.reason })
    )
  )
  yield* Effect.all([own, ...others], { concurrency: "unbounded" })
  return { sums: yield* inSlices(node.scheduler, () => sumsBy(groupOf, ofNodes)), missing }
})
