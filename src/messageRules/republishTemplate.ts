// The templates of a rule that publishes its results again. Pure.
import type { MessageRuleSettings } from "../config/Settings.ts"
import { parseTemplate, type Template } from "./template.ts"

/** Returns an error text if a template has a fault. The text begins with the key of the setting. */
export const republishTemplates = (
  { publishTopic, template }: MessageRuleSettings
): { readonly topic: Template; readonly payload: Template } | string => {
  const topic = parseTemplate(publishTopic)
  const payload = parseTemplate(template)
  if (publishTopic === "") return "sink: a rule needs a sink or publish_topic"
  if (typeof topic === "string") return `publish_topic: ${topic}`
  return typeof payload === "string" ? `template: ${payload}` : { topic, payload }
}

export const templateFault = (settings: MessageRuleSettings): string | undefined => {
  const templates = republishTemplates(settings)
  return typeof templates === "string" ? templates : undefined
}
