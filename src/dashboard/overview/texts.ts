// The texts of the charts of the load, and of the other cards of the overview.
import { counted } from "../format/numbers.ts"

export const overviewTexts = {
  title: "Load",
  ranges: { hour: "Hour", day: "Day", week: "Week" },
  charts: {
    clients: "Clients connected",
    messages: "Messages / s",
    dropped: "Dropped / s",
    queuedBytes: "Queued data",
    queued: "Queued messages",
    retained: "Retained messages",
    subscriptions: "Subscriptions",
    memory: "Memory",
    disk: "Disk",
    size: "Stored data"
  },
  lines: { in: "in", out: "out", matched: "matched", written: "written" },
  peak: (value: string) => `peak ${value}`,
  room: (bytes: string) => `${bytes} free`,
  noValues: "No values",
  averages: (step: string) => `Curves and peaks are averages of ${step}. A gap is downtime.`,
  asTable: "Show as table",
  history: "History of the load",
  noHistory: "The first values come ten seconds after the start.",
  curvesOf: "Curves of",
  leftOut: (count: number) => `The broker keeps the curves of 64 parts. It leaves out ${counted(count, "part")}.`,
  addresses: "Addresses",
  owners: {
    title: "Largest owners of queued data",
    owner: "Owner",
    broker: "the broker itself",
    queued: "Queued",
    quota: "Quota",
    quotaPerNode: "Quota per node",
    used: "Used",
    noQuota: "none"
  }
} as const
