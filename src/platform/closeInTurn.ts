// Closes sockets whose remote ends have gone, a limited number in each turn of the event loop. The kernel needs 10 to
// 20 µs for each. If thousands of clients leave at once, the other clients would otherwise have to wait until all these
// sockets are closed.
import { setImmediate } from "node:timers"

export const closesPerTurn = 64

const waiting: Array<() => void> = []
let closed = 0

/** Calls `close` at once, or in a later turn if this one has reached its limit. */
export const closeInTurn = (close: () => void): void => {
  if (closed === closesPerTurn) return void waiting.push(close)
  if (closed++ === 0) setImmediate(nextTurn)
  close()
}

const nextTurn = (): void => {
  closed = 0
  for (const close of waiting.splice(0, closesPerTurn)) closeInTurn(close)
}
