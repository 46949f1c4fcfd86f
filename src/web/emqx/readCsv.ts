// Reads comma-separated values (RFC 4180). Pure, and its cost depends only on the length of the text.

/** Returns the fields of each line, or undefined if a quote is not closed or stands inside a field. */
export const readCsv = (text: string): ReadonlyArray<ReadonlyArray<string>> | undefined => {
  const lines: Array<ReadonlyArray<string>> = []
  let line: Array<string> = []
  let at = 0
  const quoted = (): string | undefined => {
    let field = ""
    for (;;) {
      const end = text.indexOf('"', at + 1)
      if (end < 0) return undefined
      field += text.slice(at + 1, end)
      at = end + 1
      // Two quotes stand for one.
      if (text[at] !== '"') return field
      field += '"'
    }
  }
  const plain = (): string => {
    const from = at
    while (at < text.length && text[at] !== "," && text[at] !== "\r" && text[at] !== "\n") at++
    return text.slice(from, at)
  }
  while (at < text.length || line.length > 0) {
    const field = text[at] === '"' ? quoted() : plain()
    if (field === undefined) return undefined
    line.push(field)
    if (text[at] === ",") {
      at++
      continue
    }
    if (text[at] === "\r") at++
    if (at < text.length && text[at] !== "\n") return undefined
    at++
    lines.push(line)
    line = []
  }
  return lines
}
