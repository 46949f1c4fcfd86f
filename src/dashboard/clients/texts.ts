// The texts about the subscriptions of a client.

export const subscriptionTexts = {
  nearMiss: (suggestion: string) => `No known topic matches. Did you mean ${suggestion}?`,
  unchecked: (reason: string) => `The page could not check whether these filters match a topic: ${reason}`,
  missing: (nodes: ReadonlyArray<string>) => `no response from ${nodes.join(", ")}`
} as const
