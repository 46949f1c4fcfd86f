// Reads the response of a web service, which may have any length.

/** Returns undefined if the body is larger. */
export const boundedBody = async ({ body }: Response, maxBytes: number) => {
  const chunks: Array<Uint8Array> = []
  let bytes = 0
  for await (const chunk of body ?? []) {
    if ((bytes += chunk.length) > maxBytes) return undefined
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
