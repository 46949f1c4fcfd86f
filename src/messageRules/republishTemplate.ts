// The templates of a rule that publishes its results again. Pure.
import type { MessageRuleSettings } from "../config/Settings.ts"
import { parseTemplate, type Template } from "./template.ts"

interface RepublishTemplates {
  readonly topic: Template
  readonly payload: Template
  /** Each is a fixed value or one placeholder. */
  readonly qos: Template
  readonly retain: Template
}

/** Returns an error text if a template has a fault. The text begins with the key of the setting. */
export const republishTemplates = (
  { publishQoS, publishRetain, publishTopic, template }: MessageRuleSettings
): RepublishTemplates | string => {
  const topic = parseTemplate(publishTopic)
  const payload = parseTemplate(template)
  const [qos, retain] = [parseTemplate(String(publishQoS)), parseTemplate(String(publishRetain))]
  if (publishTopic === "") return "sink: a rule needs a sink or publish_topic"
  if (typeof topic === "string") return `publish_topic: ${topic}`
  if (typeof qos === "string") return `publish_qos: ${qos}`
  if (typeof retain === "string") return `publish_retain: ${retain}`
  return typeof payload === "string" ? `template: ${payload}` : { topic, payload, qos, retain }
}

export const templateFault = (settings: MessageRuleSettings): string | undefined => {
  const templates = republishTemplates(settings)
  return typeof templates === "string" ? templates : undefined
}
