// `[sparkplug]`: what the broker keeps of the births of Sparkplug B.
import { size, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const sparkplug = section({
  explanation: `
    A birth of Sparkplug B gives the metrics of a node or device their names and types. The broker remembers the last
    birth of each, for the dashboard and for message rules (docs/guides/sparkplug.md).`,
  isLive: true,
  fields: {
    birthsMemory: setting("births_memory", "Memory for births", size("64KiB", "4GiB"), "64MiB")`
      Memory for the births of Sparkplug nodes and devices, {range}. Above it, the client and owner that use the most
      lose their least recently used birth (sparkplug_births_forgotten_total). Its metrics then show aliases instead of
      names.`,
    retainBirths: setting("retain_births", "Retain births", trueOrFalse, false)`
      Whether the broker retains a copy of each birth. It is under "$sparkplug/certificates/" and its topic. So
      clients that have missed a birth get it, such as "emqttd sub --sparkplug", and message rules know it after a
      restart. Access rules check the copy by its own topic.`
  }
})

export type SparkplugSettings = typeof sparkplug.defaults
