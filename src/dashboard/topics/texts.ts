// The texts of the topic tree, the retained messages and the panel of a topic.
import { counted, numberText } from "../format/numbers.ts"

export const topicTexts = {
  topics: {
    tree: "Tree",
    retained: "Retained",
    isRetained: "retained",
    emptyLevel: "(empty)",
    search: "Search all topics",
    filter: "Topic filter, such as sensors/#",
    none: "No message has arrived yet.",
    noMatch: "No topic contains this text.",
    hint: "The broker counts messages while somebody looks. Retained topics are always listed.",
    rate: (rate: string) => `${rate}/s`,
    more: (count: number) => `At least ${numberText(count)} more. Use the search to find them.`,
    leftOut: (count: number) =>
      `The topics of ${
        counted(count, "message")
      } are missing. They are too long, or the tree is full (http.topic_tree_memory).`,
    noPayloads: "Viewers see payloads only with the setting http.viewer_payloads = true."
  },
  retained: {
    none: "No retained message matches this filter.",
    matching: (count: number) => counted(count, "retained message"),
    removeAll: "Delete all that match",
    remove: (count: number) => ({
      verb: "Delete",
      title: `Delete ${counted(count, "retained message")}?`,
      effect: "Subscribers get an empty message. You cannot undo this."
    })
  },
  values: {
    none: "The next message on this topic appears here.",
    publisher: "Publisher",
    history: "History",
    hold: "Pause",
    export: "Export",
    changes: "Changes",
    same: "The value is the same as before.",
    shown: (shown: number, all: number) => `${shown} of ${numberText(all)} shown`,
    range: (lowest: number, highest: number) => `${lowest} to ${highest}`
  }
} as const
