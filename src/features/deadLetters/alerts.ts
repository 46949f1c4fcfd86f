// The alert of dead letters. The alerts about their causes belong to sessions, groups and bridges.
import { counted } from "../../base/std/text.ts"
import type { AlertKind, NoAlert } from "../../metrics/AlertKind.ts"

export const deadLettersDisplaced: AlertKind = {
  name: "dead_letters_displaced",
  severity: "warning",
  title: "Dead letters were deleted before the end of their retention",
  advice: "Resend, export or discard the others: `emqttd ctl dead-letters list`. To keep more, give the store more " +
    "disk space, or raise dead_letters.max_size. Then acknowledge this alert.",
  manual: "docs/guides/dead-letters.md#limits",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["dead_letters_displaced_total"],
  describe: (count, cause) => `The broker has deleted ${counted(count, "dead letter")} early, because ${cause}.`
}

export const retentionChosen: NoAlert = {
  because: "The operator has chosen the retention, and the cause of the dead letter has raised its own alert.",
  counters: ["dead_letters_expired_total"]
}
