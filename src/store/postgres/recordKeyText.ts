// PostgreSQL allows no NUL character in a text. The key of a replicated record has a NUL between the record's kind and
// its own key. The key column has U+0001 instead. The body of the record keeps the original key.
export const recordKeyText = (key: string): string => key.replaceAll("\0", "\u0001")
