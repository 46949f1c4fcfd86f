// Chooses the messages on which a draft is tried. Pure.

export const maxTriedMessages = 10

/** Keeps the first of the messages with the same topic and payload, and at most `maxTriedMessages`. */
export const distinctMessages = <A>(
  messages: ReadonlyArray<A>,
  contentOf: (message: A) => readonly [topic: string, payload: string]
): ReadonlyArray<A> => {
  const byContent = new Map<string, A>()
  for (const message of messages) {
    if (byContent.size === maxTriedMessages) break
    const content = contentOf(message).join("\0")
    if (!byContent.has(content)) byContent.set(content, message)
  }
  return [...byContent.values()]
}
