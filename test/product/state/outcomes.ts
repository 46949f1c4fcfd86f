// What each kind of state does in each event. contract.long.test.ts runs every cell, and checks docs/reference/store.md.
// The compiler checks this file, so a new kind needs a row.
import type { StateKind } from "../../../src/store/StoredState.ts"

type Space = "kept" | "oldest dropped"
type HandOver = "moved" | "waits for the node"

interface Outcomes {
  readonly "restart, kill -9": "kept"
  readonly "wrong clock": "kept"
  readonly "full disk, `store.max_size`": Space
  readonly "damaged row":
    | "reported"
    | "reported, with its neighbours"
    | "reported, also to readers"
    | "reported, node locked"
  readonly "backup, export": "kept"
  readonly "leave, adoption, fewer workers": HandOver
}

const row = (space: Space, damage: Outcomes["damaged row"], handOver: HandOver = "moved"): Outcomes => ({
  "restart, kill -9": "kept",
  "wrong clock": "kept",
  "full disk, `store.max_size`": space,
  "damaged row": damage,
  "backup, export": "kept",
  "leave, adoption, fewer workers": handOver
})

export const outcomes: Readonly<Record<StateKind, Outcomes>> = {
  dead_letters: row("oldest dropped", "reported"),
  sessions: row("kept", "reported"),
  retained: row("kept", "reported"),
  group_queues: row("kept", "reported"),
  bridge_queues: row("kept", "reported"),
  rule_queues: row("kept", "reported"),
  outboxes: row("kept", "reported", "waits for the node"),
  streams: row("oldest dropped", "reported, also to readers"),
  delayed: row("kept", "reported"),
  devices: row("kept", "reported"),
  watches: row("kept", "reported, with its neighbours"),
  settings: row("kept", "reported, node locked"),
  access: row("kept", "reported, node locked")
}
