// Makes a digest that identifies the user of a session. The digest has a bounded length, and nodes send it to each
// other.
// Invariant: two digests are equal if and only if the user names are equal, or neither client gave one.
import { createHash } from "node:crypto"

/** At most 45 characters. `userName` is null if the client gave none. */
export const userDigest = (userName: string | null): string =>
  userName === null ? "-" : `+${createHash("sha256").update(userName, "utf16le").digest("base64")}`
