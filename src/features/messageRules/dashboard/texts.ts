// The texts of the message rules, of their sinks, and of the results that a sink has refused.
import { counted } from "../../../dashboard/format/numbers.ts"
import { texts } from "../../../dashboard/texts.ts"
import { pageTexts } from "./pageTexts.ts"

export const ruleTexts = {
  ...pageTexts,
  none: "There is no message rule. A message rule writes messages into a database, a file or a web service.",
  new: "New message rule",
  one: (name: string) => `Message rule ${name}`,
  sink: "Sink",
  republish: "another topic",
  notifies: (channel: string) => `the channel ${channel}`,
  matched: "Matched",
  written: "Written",
  refused: "Refused",
  retry: (count: number) => ({ verb: "Retry", title: `Try ${counted(count, "refused result")} again?` }),
  remove: { verb: "Remove", title: "Remove this message rule?", effect: texts.editor.keepsQueue },
  lastError: (time: string, reason: string) => `Last error, ${time}: ${reason}`,
  oldest: (span: string) => `oldest ${span}`,
  nextAttempt: (span: string) => `The broker tries again within ${span}.`,
  target: "Write results to",
  targets: {
    sink: (name: string) => `the sink ${name}`,
    channel: (name: string) => `a notification to ${name}`,
    newSink: "a new sink",
    topic: "another topic"
  },
  table: "Table",
  propose: "Propose a table",
  tableHint: "The columns and their types follow from recent messages. Create the table, unless it exists.",
  guessed: (columns: ReadonlyArray<string>) => `No message has a value for ${columns.join(", ")}, so check the type.`,
  splits: "A column for each JSON field",
  create: "Create the table",
  created: (table: string) => `The table ${table} is created.`,
  useTemplate: "Use the template for this table",
  location: (line: number, column: number, message: string) => `Line ${line}, column ${column}: ${message}`
} as const

export const resultTexts = {
  title: "Results for recent messages",
  invalid: "The results appear when the message rule has no error.",
  none: (filters: ReadonlyArray<string>) =>
    filters.length === 0 ? "This message rule reads no topic." : `Waiting for a message on ${filters.join(", ")}.`,
  noResult: "no result",
  shortened: (results: number) => `shortened, ${counted(results, "result")} in all`,
  sources: { given: "your message", stream: "from a stream", latest: "latest", retained: "retained" },
  own: "Try a message of your own",
  payload: "Payload"
} as const

export const sinkTexts = {
  title: "Sinks",
  none: "There is no sink. A sink is a database, a file or a web service to which message rules write.",
  add: "Add sink",
  new: "New sink",
  name: "Name of the sink",
  more: "More settings of the sink",
  one: (name: string) => `Sink ${name}`,
  target: "Target",
  test: { title: "Sink test", hint: "Connects to the target with your entries. It saves and writes nothing." },
  remove: { verb: "Remove", title: "Remove this sink?" }
} as const

export const deadLetterTexts = {
  title: "Refused results",
  result: "Result",
  reason: "Reason",
  hint: "The broker keeps these dead letters. Fix the cause, then retry them.",
  more: `"emqttd ctl message-rules refused" shows more.`,
  discard: (count: number) => ({
    verb: "Discard",
    title: `Delete ${counted(count, "refused result")}?`,
    effect: "You cannot undo this."
  })
} as const
