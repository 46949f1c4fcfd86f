// Finds out how a directory spells a name that a client gave. Directories ignore case and repeated spaces. Access
// rules, bans and sessions compare names exactly, so they must get only one spelling. Used by the authenticator "ldap".

/** Splits a DN (RFC 4514) into its pairs `attribute=value`, and unescapes the values. */
export const valuesOfName = (dn: string): ReadonlyArray<readonly [attribute: string, value: string]> =>
  (dn.match(/(?:\\.|[^\\,+])+/gs) ?? []).flatMap((pair) => {
    const [, attribute, value = ""] = /^\s*([^=\s]+)\s*=\s*(.*)$/s.exec(pair) ?? []
    return attribute === undefined ? [] : [[attribute.toLowerCase(), unescaped(value)] as const]
  })

const unescaped = (value: string): string =>
  value.replace(
    /(?:\\[0-9a-f]{2})+|\\(.)/gis,
    (escape, character?: string) => character ?? Buffer.from(escape.replaceAll("\\", ""), "hex").toString("utf8")
  )

/**
 * Searches the template of a DN or filter for an attribute whose whole value is `placeholder`, such as uid in "uid=%u".
 * Returns undefined if there is none.
 */
export const attributeOf = (template: string, placeholder: "%u" | "%c"): string | undefined => {
  for (const [, attribute, value = ""] of template.matchAll(/([A-Za-z0-9.-]+)\s*=\s*([^,+()]*)/g)) {
    if (value.trim() === placeholder) return attribute?.toLowerCase()
  }
  return undefined
}

/**
 * Looks for `given` in `texts`, whatever its case, and returns the spelling found there. Otherwise it returns `given` in
 * lower case, so that a user still has one spelling.
 */
export const spelledAs = (texts: ReadonlyArray<string>, given: string): string => {
  const folded = fold(given)
  const whole = texts.find((text) => fold(text) === folded)
  if (whole !== undefined) return whole
  for (const text of texts) {
    const at = text.toLowerCase().indexOf(given.toLowerCase())
    if (at >= 0) return text.slice(at, at + given.length)
  }
  return folded
}

const fold = (text: string): string => text.normalize("NFKC").toLowerCase().replace(/\s+/g, " ").trim()
