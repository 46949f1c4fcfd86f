// The columns of the list of owners. The command line needs their names without loading the API.
import { Record } from "effect"

export const noAmounts = {
  sessions: 0,
  connections: 0,
  /** A long filter counts as several. */
  subscriptions: 0,
  /** Messages in memory, and the buffers of sockets. */
  memory_bytes: 0,
  queued_bytes: 0,
  stream_readers: 0,
  retained_messages: 0,
  retained_bytes: 0,
  delayed_messages: 0,
  delayed_bytes: 0,
  birth_bytes: 0
}

export type Amount = keyof typeof noAmounts
export const amountNames = Record.keys(noAmounts)
