// The texts of the bridges.
import { texts } from "../../../dashboard/texts.ts"

export const bridgeTexts = {
  title: "Bridges",
  hint: "A bridge carries messages to and from another broker.",
  none: "There is no bridge. A bridge carries messages between this broker and another one.",
  add: "Add bridge",
  type: "Type",
  ownType: "Bridge to an MQTT broker",
  new: "New bridge",
  one: (name: string) => `Bridge ${name}`,
  out: "Out/s",
  in: "In/s",
  test: {
    title: "Connection test",
    hint: "Connects to the remote broker with your entries, step by step. It saves and publishes nothing."
  },
  start: { verb: "Start", title: "Start this bridge?" },
  stop: { verb: "Stop", title: "Stop this bridge?", effect: "Its messages wait until you start it again." },
  remove: { verb: "Remove", title: "Remove this bridge?", effect: texts.editor.keepsQueue }
} as const
