// Normalizes a user name as Home Assistant does, with Python's `strip` and `casefold`. All spellings that log in as one
// user must give one name, or another spelling would evade a ban or an access rule.

/** Python also counts U+001C to U+001F, but not the byte-order mark. */
// oxlint-disable-next-line no-control-regex
const isSpace = (character: string): boolean => /[\p{White_Space}\x1c-\x1f]/u.test(character)

/** Unicode's full case folding. It keeps the Turkish "ı" apart from "i", and gives Cherokee its capital letters. */
const fold = (character: string): string =>
  character === "ı"
    ? character
    : /\p{Script=Cherokee}/u.test(character)
    ? character.toUpperCase()
    : character.toLowerCase().toUpperCase().toLowerCase()

export const foldUserName = (name: string): string => {
  const characters = [...name]
  const isText = (character: string) => !isSpace(character)
  // Each character is folded alone, because the lower case of "Σ" depends on its place in a word.
  return characters.slice(characters.findIndex(isText), characters.findLastIndex(isText) + 1).map(fold).join("")
}
