// Puts the owner of a session into the `by` text of its row. A row has no free flag and no length, so an earlier release
// could not skip a new field.
// Invariant: earlier releases read the same will. They ignore a `by` that is no JSON array, and further items of one.

/** The zeros stand for the items that an array may lack. A JSON string cannot contain this text. */
const afterItems = `,0,0,0,0,0,0,0,0,0,0,"owner",`

export const joinOwner = (by: string, owner: string): string => {
  if (owner === "") return by
  return by === "" ? `\0${owner}` : by.slice(0, -1) + afterItems + JSON.stringify(owner) + by.slice(-1)
}

export const splitOwner = (text: string): readonly [by: string, owner: string] => {
  if (text.startsWith("\0")) return ["", text.slice(1)]
  const at = text.lastIndexOf(afterItems)
  if (at < 0) return [text, ""]
  return [text.slice(0, at) + text.slice(-1), String(JSON.parse(text.slice(at + afterItems.length, -1)))]
}
