// The limits of a device's label, for each way in which one can be set.
import type { DeviceLabel } from "./DeviceLabel.ts"
import { longestText } from "./DeviceRecord.ts"
import { isDeviceId } from "./Devices.ts"

const maxTags = 32
const longestTag = 64
const longestNote = 2_000

/** Returns the reason why the label is invalid, or undefined. */
export const labelError = ({ display_name, name, note, tags }: DeviceLabel): string | undefined => {
  if (![name, display_name, note, ...tags].every((text) => text.isWellFormed())) return "a text is not valid Unicode"
  if (!isDeviceId(name) || name.includes("\0")) {
    return `the client id of a device has 1 to ${longestText} characters, and is not assigned by the broker`
  }
  if (display_name.length > longestText) return `a display name has at most ${longestText} characters`
  if (note.length > longestNote) return `a note has at most ${longestNote} characters`
  if (tags.length > maxTags) return `a device has at most ${maxTags} tags`
  const wrong = tags.find((tag) =>
    tag === "" || tag.length > longestTag || tag !== tag.trim() || /[,\p{Cc}]/u.test(tag)
  )
  return wrong === undefined
    ? undefined
    : `a tag has 1 to ${longestTag} characters, no comma, and no space at its ends: ${
      JSON.stringify(wrong.slice(0, 100))
    }`
}
