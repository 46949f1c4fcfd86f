// The texts about the subscriptions of a client.

export const subscriptionTexts = {
  nearMiss: (suggestion: string) => `No known topic matches. Did you mean ${suggestion}?`
} as const
