// The alerts of streams and their readers.
import { counted } from "../../base/std/text.ts"
import type { AlertKind, NoAlert } from "../../metrics/AlertKind.ts"

export const historyTrimmed: AlertKind = {
  name: "history_trimmed",
  severity: "error",
  title: "A stream has lost recent messages for lack of disk space",
  advice: "Free up space on the disk or raise store.max_size, or lower the stream's limits until they fit. Then " +
    "acknowledge this alert.",
  manual: "docs/guides/history.md#set-the-retention-period",
  ends: "acknowledgement",
  concern: "dropped",
  subjectField: "stream",
  describe: (count) =>
    `The stream has deleted ${counted(count, "message")} early, because the store was short of space.`,
  isNamedByOperator: true
}

/** On a small disk, the default limits of a stream do not fit. Only its older messages are lost then. */
export const historyShortened: AlertKind = {
  ...historyTrimmed,
  name: "history_shortened",
  severity: "warning",
  title: "A stream keeps its messages for less than max_age",
  advice: "If you need the older messages, free up space on the disk or raise store.max_size. Otherwise lower " +
    "max_age or max_bytes of the stream until it fits.",
  ends: 7 * 86_400_000,
  isNamedByOperator: true
}

export const historyDamaged: AlertKind = {
  name: "history_damaged",
  severity: "error",
  title: "A part of a stream is lost",
  advice: "Readers get a notice at the gap. Restore a backup if you need these messages. Then acknowledge this alert.",
  manual: "docs/operate/store.md#repair-a-corrupt-database",
  ends: "acknowledgement",
  concern: "dropped",
  subjectField: "stream",
  describe: (_, cause) => `The number of lost messages is not known. The last cause: ${cause}`,
  isNamedByOperator: true
}

export const readerBehind: AlertKind = {
  name: "reader_behind",
  severity: "error",
  title: "A stream has deleted messages before a session read them",
  advice: "Raise max_age and the size limit of the stream, or let the client connect more often. Then acknowledge " +
    "this alert.",
  manual: "docs/guides/history.md#set-the-retention-period",
  ends: "acknowledgement",
  concern: "dropped",
  describe: (count, stream) =>
    `The client has met ${counted(count, "gap")} in the stream ${stream}. The number of missed messages is not known.`
}

export const readerIsTold: NoAlert = { because: "The reader of the stream gets a notice." }
