// PostgreSQL takes no NUL character in a text. The keys of replicated records have one between the kind and the key of
// the record, so it is written as U+0001. The body of a record has its key unchanged.
export const recordKeyText = (key: string): string => key.replaceAll("\0", "\u0001")
