// Combines the topic trees of several nodes. Each node counts the messages of its own publishers, and all have the same
// retained messages. Plain functions without I/O.
import { type Branch, type Branches, mostBranches, type TopicValues } from "../topicTreeApi.ts"
import { type All, sum } from "../../manage/combining.ts"

const combinedBranch = (one: Branch, other: Branch): Branch => {
  const [older, newer] = (one.last_at ?? 0) < (other.last_at ?? 0) ? [one, other] : [other, one]
  return {
    ...newer,
    children: Math.max(one.children, other.children),
    children_exact: one.children + other.children === 0,
    messages_per_second: one.messages_per_second + other.messages_per_second,
    retained: one.retained || other.retained,
    preview: newer.preview ?? older.preview
  }
}

export const combinedBranches = (all: All<Branches>): Branches => {
  const byTopic = Map.groupBy(all.flatMap(({ branches }) => branches), ({ topic }) => topic)
  return {
    total: Math.max(byTopic.size, ...all.map(({ total }) => total)),
    branches: [...byTopic.values()].map((same) => same.reduce(combinedBranch))
      .sort((one, other) => one.topic < other.topic ? -1 : 1).slice(0, mostBranches),
    left_out: sum(all.map(({ left_out }) => left_out))
  }
}

export const combinedValues = (all: All<TopicValues>): TopicValues => {
  // Nodes that have counted no message answer with their copy of the retained message.
  const counting = all.filter(({ messages }) => messages > 0)
  return counting.length === 0 ? all[0] : {
    messages: sum(counting.map(({ messages }) => messages)),
    values: counting.flatMap(({ values }) => values).sort((one, other) => one.at - other.at)
  }
}
