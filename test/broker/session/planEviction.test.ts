// Which queues give way when the store is short of space.
import { expect, it } from "vitest"
import { type EvictionLimits, planEviction, type QueueSize } from "../../../src/broker/session/outgoing/planEviction.ts"

const day = 86_400_000

const queue = (messages: number, absentMillis?: number, size = 100): QueueSize => ({
  messages,
  bytes: messages * size,
  absentMillis
})

const countsOf = (queues: ReadonlyArray<QueueSize>, wantedBytes: number, limits?: Partial<EvictionLimits>) => {
  const { counts } = planEviction(queues, { wantedBytes, bytesOfOne: Infinity, protectedBytes: Infinity, ...limits })
  return queues.map((one) => counts.get(one) ?? 0)
}

it("an abandoned queue gives way before a longer one whose client has just left", () => {
  expect(countsOf([queue(900_000, 120_000), queue(20_000, 30 * day)], 1_000_000)).toEqual([0, 10_000])
})

it("among clients that left together, the longest queues are cut to the same length", () => {
  expect(countsOf([queue(9_000, day), queue(7_000, day), queue(3_000, day)], 400_000)).toEqual([3_000, 1_000, 0])
})

it("a connected client comes last, and keeps 1,000 messages of any size", () => {
  const queues = [queue(5_000, undefined, 333), queue(5_000, 0)]
  expect(countsOf(queues, 300_000)).toEqual([0, 3_000])
  expect(countsOf(queues, Infinity, { protectedBytes: 0 })).toEqual([4_000, 5_000])
})

it("short queues stay, however long their clients are away, unless they exceed their allowance together", () => {
  const queues = [queue(10, Infinity), queue(500, 80 * day, 100_000), queue(50_000, 60_000)]
  expect(countsOf(queues, Infinity)).toEqual([0, 0, 49_000])
  expect(countsOf(queues, Infinity, { protectedBytes: 10_101_000 })).toEqual([0, 400, 49_000])
})

it("one queue loses no more than its limit, and the others do not make up for it", () => {
  expect(countsOf([queue(90_000, day), queue(2_000, day)], 1_000_000, { bytesOfOne: 50_000 })).toEqual([500, 0])
})

it("nothing is dropped if nothing is wanted", () => {
  expect(countsOf([queue(9_000, day)], -5)).toEqual([0])
  expect(countsOf([], 5)).toEqual([])
})
