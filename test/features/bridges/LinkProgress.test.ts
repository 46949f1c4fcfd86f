// When a bridge gives up on a connection. Times are in seconds here, and the time limit is 30 s.
import { expect, it } from "vitest"
import { LinkProgress } from "../../../src/features/bridges/LinkProgress.ts"

const progressWith = (written: number, timeouts = 0) => {
  const limits = { answerTimeoutMillis: 30_000, timeouts, maximumPacketSize: 1_000_000 }
  const progress = new LinkProgress({ write: () => true, bufferedBytes: 0 }, limits)
  progress.write(Buffer.alloc(written), 0, written)
  progress.onPing(0)
  return progress
}

/** Returns the first second in which the link counts as silent. */
const silentAfter = (progress: LinkProgress, eachSecond: (now: number) => void = () => {}): number => {
  for (let second = 1; second < 10_000; second++) {
    eachSecond(second * 1000)
    if (progress.isSilent(Infinity, second * 1000)) return second
  }
  return Infinity
}

it("gives bytes that a buffer may hide more time, and more after each time-out", () => {
  expect(silentAfter(progressWith(0, 3))).toBe(30)
  expect([0, 1, 2, 3, 9].map((timeouts) => silentAfter(progressWith(5_000_000, timeouts))))
    .toEqual([60, 150, 510, 1950, 1950])
})

it("forgets the bytes whose arrival a PINGRESP has proved", () => {
  const progress = progressWith(5_000_000)
  progress.onPingresp(Infinity, 0)
  expect(silentAfter(progress)).toBe(Infinity)
  progress.onPing(0)
  expect(silentAfter(progress)).toBe(30)
})

it.each([
  ["a large packet at 100 B/s", 100, true, Infinity],
  ["a large packet that trickles", 10, true, 34],
  ["a backlog of small packets", 1_000, false, Infinity],
  ["a few small packets", 200, false, 38],
  ["more than can be ahead of a response", 1_000_000, false, 30]
])("waits for PINGRESP behind %s", (_, bytes, isLarge, seconds) => {
  const progress = progressWith(0)
  expect(silentAfter(progress, (now) => progress.onBytes(bytes, isLarge, now))).toBe(seconds)
})

it("misses an acknowledgement only if PINGRESPs prove that the remote broker has had the message for 30 s", () => {
  const progress = progressWith(0)
  const sentAt = 1_000
  progress.onPingresp(sentAt, 2_000)
  expect([progress.wantsProof(sentAt, 8_000), progress.wantsProof(sentAt, 9_000)]).toEqual([false, true])
  progress.onPing(9_000)
  progress.onPingresp(sentAt, 100_000)
  expect([progress.wantsProof(sentAt, 129_000), progress.wantsProof(sentAt, 130_000)]).toEqual([false, true])
  progress.onPing(130_000)
  expect(progress.isUnacknowledged(sentAt)).toBe(false)
  progress.onPingresp(sentAt, 200_000)
  expect([progress.isUnacknowledged(sentAt), progress.isUnacknowledged(10_000)]).toEqual([true, false])
})
