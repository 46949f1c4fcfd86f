// The state of the last backup, and its words in `emqttd ctl status` and on the overview.

/** From the best to the worst. */
export const backupStates = ["ok", "unscheduled", "failing"] as const

export interface LastBackup {
  readonly state: (typeof backupStates)[number]
  /** Null if the node has written none. */
  readonly age_seconds: number | null
}

const endings = { ok: "", failing: "; the scheduled backup fails", unscheduled: "; backups are no longer scheduled" }

export const backupText = ({ age_seconds, state }: LastBackup, spanText: (seconds: number) => string): string =>
  (age_seconds === null ? "none yet" : `${spanText(age_seconds)} ago`) + endings[state]
