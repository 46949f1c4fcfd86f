// Gives the topics of old devices the form of the new ones: "plant1-boiler-temp" becomes "plant1/boiler/temp".
import type { Plugin } from "./emqttd-plugin.d.ts"

export default {
  api: 1,
  description: "Replaces - by / in topics of one level",
  topics: ["+"],
  hooks: {
    onMessage({ topic }) {
      return topic.includes("-") ? { topic: topic.replaceAll("-", "/") } : undefined
    }
  }
} satisfies Plugin
