/** The forms in which a live trace shows payloads. */
export const payloadForms = ["size", "text", "hex"] as const
export type PayloadForm = typeof payloadForms[number]
