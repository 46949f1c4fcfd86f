// Returns the metrics of this node. A node with workers shows the sum of all workers, because only the first one
// responds over HTTP.
import type { ProcessMetrics } from "../../manage/metrics/api.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { askWorkers } from "../../manage/server/OtherNodes.ts"
import { recordersOf } from "../../manage/server/recorders.ts"
import { combineFamilies, type Family, gauge, type WorkerFamilies } from "../../metrics/Family.ts"
import { WorkerTotals } from "../../metrics/WorkerTotals.ts"

export const nodeMetrics = (node: ManagedNode): () => Promise<ReadonlyArray<Family>> => {
  const metrics = recordersOf(node).metrics.read
  const nodes = node.clusteredNode?.otherNodes
  const others = nodes?.workers ?? []
  if (others.length === 0) return async () => [...workerGauges(1, 1), ...(await metrics()).families]
  let totals: WorkerTotals | undefined
  return async () => {
    const [own, { responses }] = await Promise.all([metrics(), askWorkers<ProcessMetrics>(nodes, "/api/v1/metrics")])
    const sums = totals ??= new WorkerTotals(own.started_at)
    const workers: ReadonlyArray<WorkerFamilies> = [
      { worker: 1, families: own.families },
      ...others.map((name, index) => {
        // The first worker is this one.
        const worker = index + 2
        const response = responses.find(({ node }) => node === name)?.response
        const families = response === undefined
          ? sums.missing(worker)
          : sums.take(worker, response.started_at, response.families)
        return { worker, families }
      })
    ]
    return [...workerGauges(workers.length, responses.length + 1), ...combineFamilies(workers)]
  }
}

const workerGauges = (all: number, responding: number): ReadonlyArray<Family> => [
  gauge("workers", "Processes of the node.", all),
  gauge("workers_answering", "Processes whose present values are included.", responding)
]
