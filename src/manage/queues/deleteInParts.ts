// A long queue is counted or deleted in several requests. `emqttd ctl` and the dashboard add up their responses here.
import { previewOf } from "../preview/Preview.ts"
import type { QueueDeletion } from "./api.ts"

/** `sum` is undefined for the first response, whose `as_of` holds for all. */
export const withPart = (sum: QueueDeletion | undefined, part: QueueDeletion): QueueDeletion => {
  if (sum === undefined) return part
  const missing = part.missing?.length ? part.missing : sum.missing
  return {
    ...part,
    messages: sum.messages + part.messages,
    in_flight: sum.in_flight + part.in_flight,
    ...missing && { missing },
    ...sum.preview && { preview: previewOf([...sum.preview.costs, ...part.preview?.costs ?? []], sum.preview) }
  }
}
