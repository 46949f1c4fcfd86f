// The texts of the message rules that the first view needs.
export const pageTexts = {
  title: "Message rules",
  add: "Add message rule",
  hint: "A message rule writes messages into a database.",
  toDatabase: "Write to a database"
} as const
