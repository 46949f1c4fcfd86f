// The texts of the topic tree, the retained messages, the panel of a topic and the chart.
import { counted, numberText } from "../format/numbers.ts"

export const topicTexts = {
  topics: {
    tree: "Tree",
    retained: "Retained",
    isRetained: "retained",
    emptyLevel: "(empty)",
    search: "Search by text or topic filter",
    none: "No message has arrived yet.",
    noMatch: "No topic contains this text.",
    noFilterMatch: "No topic matches this filter.",
    badFilter: "In a topic filter, + and # are whole levels, and # is the last one.",
    hint: "The broker counts messages while somebody looks. Retained topics and those in streams are always listed.",
    streamsUnread: "The broker still reads its streams. Topics with only old messages may be missing.",
    rate: (rate: string) => `${rate}/s`,
    more: (count: number) => `At least ${numberText(count)} more. Use the search to find them.`,
    leftOut: (count: number) =>
      `The topics of ${
        counted(count, "message")
      } are missing. They are too long, or the tree is full (http.topic_tree_memory).`,
    noPayloads: "Viewers see payloads only with the setting http.viewer_payloads = true.",
    noPayloadsOfTenant: "Only administrators see payloads, unless the operator allows it for viewers."
  },
  retained: {
    none: "No retained message matches.",
    containing: (text: string) => `topics that contain ${text}`,
    differs: (time: string) => `The last message was not retained. New subscribers get this older one, of ${time}:`,
    removeOne: "Delete retained message",
    inBranch: (topic: string) => `Delete the retained messages of the branch ${topic}`,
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
    history: "Last values",
    hold: "Pause",
    export: "Export",
    changes: "Changes",
    same: "The value is the same as before.",
    shown: (shown: number, all: number) => `${shown} of ${numberText(all)} shown`,
    stream: "Kept in stream",
    stored: "Download its stored messages",
    noStream: "No stream keeps the history of this topic.",
    addsStream: `"Keep history" adds one.`,
    othersAddStream: (isOfTenant: boolean) => `${isOfTenant ? "The operator" : "An administrator"} can add one.`,
    keepHistory: "Keep history",
    wholeSparkplug: "With types, times and properties",
    noBirth: "The broker knows no birth for these aliases. They get names when the device publishes its birth again.",
    badMetric: (reason: string) => `A metric cannot be decoded: ${reason}.`,
    publish: {
      open: "Publish…",
      verb: "Publish",
      payload: "Payload",
      encoding: "Written as",
      encodings: { text: "Text", base64: "Base64" },
      retain: "Retain",
      done: "The message is published.",
      unheard: "The message is published, but no client subscribes to its topic."
    }
  },
  chart: {
    title: "Chart",
    description: "The curves of the fields below. The arrow keys show their values at other times.",
    add: "Show in the chart",
    remove: "Remove from the chart",
    close: "Close chart",
    full: (most: number) => `The chart has ${most} fields already. Remove one first.`,
    range: "Range",
    rangeName: (range: string) => range === "all" ? "All" : range.replace(/\D/, " $&").replace("m", "min"),
    damaged: (nodes: ReadonlyArray<string>) =>
      `Values are missing, because the store of ${nodes.join(", ")} was full or is damaged.`,
    rightAxis: "right axis",
    noValues: "No value in this range.",
    between: (min: string, max: string) => `${min} to ${max}`,
    liveOnly: (topic: string) => `No stream keeps ${topic}, so its curves have only the values that arrive from now on.`
  }
} as const
