// Remembers the last topics on which the broker has refused a message. So the time-out of a request can say that its reply
// was denied. A client that is denied again and again displaces only its own topics.
import { BoundedMap } from "../../../base/std/BoundedMap.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { hasWildcard, matches } from "../../../mqtt/Topic.ts"

export interface DenialQuestion {
  /** With its mount point. */
  readonly filter: string
  /** The age of the request, because the clocks of two nodes may differ. */
  readonly ageMillis: number
}

/** The longest time that a question takes to another node. Its age does not include that time. */
export const denialQuestionMillis = 1_000

const maxTopics = 1_000
const maxTopicLength = 512

export class Denials {
  private readonly node: Parts<"scheduler">
  private readonly byTopic = new BoundedMap<string, { readonly publisher: string; readonly at: number }>(
    maxTopics,
    (_, { publisher }) => publisher
  )

  constructor(node: Parts<"scheduler">) {
    this.node = node
  }

  messageDenied({ publisher, topic }: Message): void {
    if (topic.length <= maxTopicLength) this.byTopic.set(topic, { publisher, at: this.node.scheduler.now })
  }

  /** Returns the publisher of a message that was denied in this time, or just before it. */
  find({ ageMillis, filter }: DenialQuestion): string | undefined {
    const since = this.node.scheduler.now - ageMillis - denialQuestionMillis
    for (const topic of hasWildcard(filter) ? this.byTopic.keys() : [filter]) {
      const denial = this.byTopic.get(topic)
      if (denial !== undefined && denial.at >= since && matches(filter, topic)) return denial.publisher
    }
    return undefined
  }
}
