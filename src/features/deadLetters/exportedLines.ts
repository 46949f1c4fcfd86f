// The format of an export of dead letters, which `emqttd ctl` and the dashboard share. Pure.
import type { LetterPage } from "./api.ts"

/** The query parameters that read the pages of an export. */
export const exportQuery = { limit: 1_000, whole: "true" } as const

/** One line of JSON for each message, without its line break. */
export const exportedLines = ({ entry: { reason, receiver }, messages }: LetterPage): ReadonlyArray<string> =>
  messages.map((message) => JSON.stringify({ receiver, reason, ...message }))
