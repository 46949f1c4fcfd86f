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
  const { counts } = planEviction(queues, { wantedBytes, bytesOfOne: Infinity, shareBytes: 100_000, ...limits })
  return queues.map((one) => counts.get(one) ?? 0)
}

it("an abandoned queue gives way before a longer one whose client has just left", () => {
  expect(countsOf([queue(900_000, 120_000), queue(20_000, 30 * day)], 1_000_000)).toEqual([0, 10_000])
})

it("among clients that left together, the longest queues are cut to the same length", () => {
  expect(countsOf([queue(9_000, day), queue(7_000, day), queue(3_000, day)], 400_000)).toEqual([3_000, 1_000, 0])
})

it("a connected client comes last", () => {
  expect(countsOf([queue(5_000, undefined, 333), queue(5_000, 0)], 300_000)).toEqual([0, 3_000])
})

it("no queue is cut below its share, however long its client is away", () => {
  const queues = [queue(10, Infinity), queue(900, 80 * day), queue(50_000, 60_000), queue(3_000)]
  expect(countsOf(queues, Infinity)).toEqual([0, 0, 49_000, 2_000])
})

it("the sessions of a tenant divide one share", () => {
  const of = (tenant: string, messages: number) => ({ ...queue(messages, day), tenant })
  expect(countsOf([of("a", 100), of("a", 900), of("a", 900), of("b", 900)], Infinity)).toEqual([0, 450, 450, 0])
})

it("the sessions that have been away for a week divide one share, and the shortest keep all", () => {
  const queues = [queue(100, 80 * day), queue(900, 30 * day), queue(900, 7 * day), queue(900, 7 * day - 1), queue(900)]
  expect(countsOf(queues, Infinity)).toEqual([0, 450, 450, 0, 0])
})

it("one queue loses no more than its limit, and the others do not make up for it", () => {
  expect(countsOf([queue(90_000, day), queue(2_000, day)], 1_000_000, { bytesOfOne: 50_000 })).toEqual([500, 0])
})

it("nothing is dropped if nothing is wanted", () => {
  expect(countsOf([queue(9_000, day)], -5)).toEqual([0])
  expect(countsOf([], 5)).toEqual([])
})
