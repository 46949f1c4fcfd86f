// Finds the blocks of a PEM text (RFC 7468). Pure. It reads the text only once, even if blocks have no end.

/** The complete blocks with this label, such as "CERTIFICATE", each with its first and last line. */
export const pemBlocks = (text: string, label: string): ReadonlyArray<string> => {
  const [begin, end] = [`-----BEGIN ${label}-----`, `-----END ${label}-----`]
  const found: Array<string> = []
  for (let from = text.indexOf(begin); from >= 0;) {
    const last = text.indexOf(end, from)
    if (last < 0) break
    found.push(text.slice(from, last + end.length))
    from = text.indexOf(begin, last + end.length)
  }
  return found
}

/** The private key of a text that may have certificates too. Deno reads only the first block of a key file. */
export const privateKeyIn = (text: string): string | undefined => {
  const label = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----/.exec(text)?.[1]
  return label === undefined ? undefined : pemBlocks(text, label)[0] ?? text
}

export const derOf = (block: string): Buffer => Buffer.from(block.replace(/-----[^-\n]+-----/g, ""), "base64")

export const hasPrivateKey = (text: string): boolean => text.includes("PRIVATE KEY-----")
