// Weighs a subscription for `router.max_subscriptions` and `quotas.subscriptions`. The unit is about 1 KiB of memory.

/** A character takes up to two bytes, and a short filter about 700. */
const charactersPerUnit = 256
/** The router notes the position of each "+". Other levels cost only their characters. */
const charactersPerPlus = 4

export const subscriptionCost = (topicFilter: string): number => {
  let characters = topicFilter.length
  for (let at = topicFilter.indexOf("+"); at >= 0; at = topicFilter.indexOf("+", at + 1)) {
    characters += charactersPerPlus
  }
  return Math.ceil(characters / charactersPerUnit)
}
