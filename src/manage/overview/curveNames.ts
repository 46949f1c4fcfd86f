// The curves that the broker keeps, and their ranges. The dashboard needs them without loading the API.
import { sum } from "../../base/std/collections.ts"

const ofConsumer = ["in_per_second", "out_per_second", "dropped_per_second", "queued_messages"] as const

/** Stored records have the curves in this order. So add new ones at the end. */
export const curveNames = {
  broker: [
    "clients",
    "in_per_second",
    "out_per_second",
    "dropped_per_second",
    "queued_bytes",
    "retained_messages",
    "subscriptions",
    "memory_bytes",
    "store_bytes",
    "store_room_bytes"
  ],
  bridge: ofConsumer,
  message_rule: ofConsumer,
  stream: ["in_per_second", "dropped_per_second", "store_bytes"]
} as const

export type SubjectKind = keyof typeof curveNames
export type CurveName = (typeof curveNames)[SubjectKind][number]

export const curveRanges = {
  hour: { stepMillis: 10_000, steps: 360 },
  day: { stepMillis: 300_000, steps: 288 },
  week: { stepMillis: 1_800_000, steps: 336 }
} as const

export type CurveRange = keyof typeof curveRanges

/** One dropped message in half an hour must not become 0. */
export const rounded = (value: number): number | null =>
  !Number.isFinite(value) ? null : value >= 1_000 || value === 0 ? Math.round(value) : Number(value.toPrecision(4))

/** Each node has all retained messages. Workers share a disk, and the store with the least room is full first. */
export const joinValues = (curve: string, values: ReadonlyArray<number>): number =>
  curve === "retained_messages" ? Math.max(...values) : curve === "store_room_bytes" ? Math.min(...values) : sum(values)
