// The texts of the page of dead letters.
import { counted, numberText } from "../../../dashboard/format/numbers.ts"

export const manual = "docs/guides/dead-letters.md"

export const letterTexts = {
  title: "Dead letters",
  none: "There are no dead letters. The stored messages that the broker gives up appear here.",
  noMatch: "No dead letter matches.",
  search: "Search by receiver",
  receiver: "Receiver",
  kind: "Kind",
  anyReason: "any",
  from: "From",
  to: "To",
  fromExample: "1h or 2026-03-01 08:00",
  toExample: "10m or 2026-03-01 18:00",
  list: "List",
  show: "Show",
  messages: "Messages",
  keptUntil: "Kept until",
  ofClient: (messages: number) => `Show ${counted(messages, "dead letter")}`,
  filter: "Topic filter, such as orders/#",
  refresh: "Refresh",
  properties: "Properties",
  yes: "yes",
  contentType: "Content Type",
  payloadFormat: "Payload format",
  responseTopic: "Response Topic",
  correlationData: "Correlation Data (base64)",
  error: "Error",
  inDoubt: "in doubt",
  expired: "expired",
  gone: "No such dead letter exists any more.",
  find: {
    title: "Find a message",
    verb: "Find",
    publisher: "Publisher",
    place: "Place",
    queue: "Queue",
    stream: "Stream",
    none: "No message was found.",
    searched: (places: ReadonlyArray<string>) => `Searched to the end: ${places.join(", ") || "nothing"}.`,
    notSearched: "Not searched",
    more: "Search further"
  },
  verbs: {
    all: { resend: "Resend all…", export: "Export all", discard: "Discard all…" },
    matching: { resend: "Resend matching…", export: "Export matching", discard: "Discard matching…" },
    selected: { resend: "Resend…", export: "Export", discard: "Discard…" }
  },
  resend: { verb: "Resend", title: "Resend these dead letters?" },
  wouldResend: (messages: number) => `The broker will resend ${counted(messages, "message")}.`,
  acceptDoubt: "Also resend the messages in doubt, which may then arrive twice or after a newer value",
  progress: (messages: number) => `Resent so far: ${numberText(messages)}. Cancel keeps the others as dead letters.`,
  busy: "The queue of the receiver is half full. The page goes on when the receiver has taken some messages.",
  resent: (messages: number) => `Resent ${counted(messages, "message")}`,
  notResendable: "The broker cannot resend these dead letters",
  discard: (messages: number) => ({
    verb: "Discard",
    title: `Discard ${counted(messages, "dead letter")}?`,
    effect: "This cannot be undone."
  })
} as const
