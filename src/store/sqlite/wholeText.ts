// Reads texts that may contain a NUL character, such as the keys of replicated records. Deno's SQLite cuts a text at the
// first NUL. So these texts are read as bytes.
const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

/** Returns the SELECT expression that reads the column as bytes. */
export const asBytes = (column: string): string => `CAST(${column} AS BLOB)`

/** `value` is a text, or the bytes that `asBytes` gives. */
export const wholeText = (value: unknown): string => value instanceof Uint8Array ? decoder.decode(value) : String(value)
