// Says why a text cannot be the name of a stored user.
import { isDotName } from "../../base/platform/isDotName.ts"

/** The limit in bytes of UTF-8. MQTT allows no longer text. */
const longestName = 65_535

export const nameError = (name: string): string | undefined => {
  if (name === "") return "an empty name"
  if (isDotName(name)) return `a name cannot be "." or ".."`
  if (Buffer.byteLength(name) > longestName) return "a name has at most 65,535 bytes"
  // A CONNECT cannot contain U+0000 or invalid Unicode.
  return name.includes("\0") || !name.isWellFormed() ? "a name is text without U+0000" : undefined
}

/** A stored user with a longer name keeps working. The limit excludes the tenant. */
export const newNameError = (name: string): string | undefined =>
  Buffer.byteLength(name) > 1_024 ? "a name has at most 1,024 bytes" : nameError(name)
