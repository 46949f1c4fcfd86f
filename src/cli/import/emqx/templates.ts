// Looks into the templates in the actions of EMQX, such as "copy/${topic}". Pure.

/** Returns the narrowest filter that matches every topic of this template. */
export const filterOfTemplate = (topic: string): string => {
  const start = topic.indexOf("${")
  return start === -1 ? topic : `${topic.slice(0, topic.lastIndexOf("/", start) + 1)}#`
}

/** Says how emqttd fills the template of a payload differently. Undefined: it gives the same text. */
export const payloadChange = (template: string): string | undefined => {
  if (template.includes("${$}")) return "${$} does not stand for a dollar sign here"
  if (!/^\s*[[{]/.test(template)) return undefined
  const outsideOfQuotes = template.replace(/"(?:[^"\\]|\\.)*"/g, "")
  return outsideOfQuotes.includes("${")
    ? "the template is JSON, so a value that is a text now gets quotes. For JSON within a text, select json_decode(…)"
    : undefined
}
