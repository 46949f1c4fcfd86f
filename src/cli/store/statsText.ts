// Prints the figures of `emqttd store stats`: the totals of a node, and with workers also the figures of each store.
import { sumOf } from "../../std/collections.ts"
import type { StoreStats } from "../../store/Engine.ts"
import { aligned } from "../../terminal/render.ts"

interface Figures {
  readonly counts: StoreStats
  /** In ms since 1970. 0 if there was no commit. */
  readonly committedAt: number
}

interface WorkerFigures extends Figures {
  readonly worker: number
  readonly description: string
}

export const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`

const totalOf = (stores: ReadonlyArray<Figures>): Figures => {
  const sum = (name: keyof StoreStats) => sumOf(stores, ({ counts }) => counts[name])
  return {
    counts: {
      sessions: sum("sessions"),
      subscriptions: sum("subscriptions"),
      messages: sum("messages"),
      deliveries: sum("deliveries"),
      // Each worker has a copy of all retained messages.
      retained: Math.max(...stores.map(({ counts }) => counts.retained)),
      records: sum("records"),
      bytes: sum("bytes")
    },
    committedAt: Math.max(...stores.map(({ committedAt }) => committedAt))
  }
}

const lastCommit = ({ committedAt }: Figures): string | null =>
  committedAt === 0 ? null : new Date(committedAt).toISOString()

const jsonOf = (figures: Figures) => ({ ...figures.counts, last_commit: lastCommit(figures) })

export const statsJson = (stores: ReadonlyArray<WorkerFigures>): object => ({
  store: stores[0]?.description,
  ...jsonOf(totalOf(stores)),
  ...(stores.length > 1 && {
    workers: stores.map((store) => ({ worker: store.worker, store: store.description, ...jsonOf(store) }))
  })
})

export const statsLines = (stores: ReadonlyArray<WorkerFigures>): ReadonlyArray<string> => {
  const total = totalOf(stores)
  const { bytes, ...counts } = total.counts
  const rows = { ...counts, size: megabytes(bytes), "last commit": lastCommit(total) ?? "never" }
  const lines = Object.entries(rows).map(([name, value]) => `${name.padEnd(14)} ${value}`)
  if (stores.length === 1) return [...stores.map(({ description }) => description), ...lines]
  return [
    ...lines,
    "",
    ...aligned([
      ["WORKER", "SESSIONS", "DELIVERIES", "SIZE", "STORE"],
      ...stores.map(({ counts, description, worker }) => [
        String(worker),
        String(counts.sessions),
        String(counts.deliveries),
        megabytes(counts.bytes),
        description
      ])
    ])
  ]
}
