// A topic filter in the form in which the log asks it: for each message, and for the range of sorted topics. Pure.
import { hasWildcard } from "../../mqtt/Topic.ts"
import { matchesName } from "../../mqtt/topicRelations.ts"

export class TopicChoice {
  readonly filter: string
  /** Each matching topic begins with this. It lacks the last separator, because "a/#" matches "a". */
  readonly prefix: string
  private readonly isExact: boolean

  constructor(filter: string) {
    this.filter = filter
    this.isExact = !hasWildcard(filter)
    this.prefix = this.isExact ? filter : filter.slice(0, Math.max(0, filter.search(/[+#]/) - 1))
  }

  matches(topic: string): boolean {
    return this.isExact ? topic === this.filter : topic.startsWith(this.prefix) && matchesName(this.filter, topic)
  }

  /** True if the topic sorts after all matching topics. */
  isBefore(topic: string): boolean {
    return topic > this.prefix && (this.isExact || !topic.startsWith(this.prefix))
  }
}
