// The loads by their names in the variable LOADS.
import { scaleDown } from "../platform.ts"
import type { Run } from "../Run.ts"
import { delayed } from "./delayed.ts"
import { foreign } from "./foreign.ts"
import { groups } from "./groups.ts"
import { habits } from "./habits.ts"
import { joins } from "./joins.ts"
import { letters } from "./letters.ts"
import type { Load } from "./Load.ts"
import { queues } from "./queues.ts"
import { receipts } from "./receipts.ts"
import { settings } from "./settings.ts"
import { skew } from "./skew.ts"
import { sparse } from "./sparse.ts"
import { streams } from "./streams.ts"

/** A third of the runs has tiny batches, pages and frames. */
const batches = ({ history, world }: Run): Load => {
  if (!world.chance(1 / 3)) return {}
  history.count("load", "runs with small batches")
  scaleDown("batches")
  return {}
}

const overflow = (): Load => {
  scaleDown("outboxes")
  return {}
}

/** Shared groups get QoS 2 also in a run that loses a disk. */
const lostJobs = (run: Run): Load => {
  run.hasQoS2ForGroups = true
  return {}
}

export const loads = {
  skew,
  batches,
  settings,
  foreign,
  joins,
  groups,
  delayed,
  sparse,
  habits,
  streams,
  queues,
  receipts,
  letters,
  overflow,
  "lost-jobs": lostJobs
}
