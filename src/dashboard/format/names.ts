// Prepares untrusted text for the page and for the shell.
import { plainLetters } from "../../base/platform/plainLetters.ts"

/** Control, direction and zero-width characters, and all spaces but the usual one. */
export const invisible = /((?! )[\p{Cc}\p{Cf}\p{Z}\p{Default_Ignorable_Code_Point}])/gu

/** In a name, the spaces at its ends are invisible too. */
export const invisibleInName = new RegExp(`((?<=^ *) | (?= *$)|${invisible.source.slice(1, -1)})`, "gu")

export const markOf = (character: string): string =>
  `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`

/** Writes the marks as plain text, because attributes cannot contain elements. */
export const withMarks = (text: string): string => text.replace(invisible, (character) => `[${markOf(character)}]`)

/** Cuts out the middle, because names often differ only at their end. */
export const shortened = (text: string, most: number): string => {
  if (text.length <= most) return text
  const start = text.slice(0, most / 2).replace(/[\ud800-\udbff]$/, "")
  return `${start}…${text.slice(1 - most / 2).replace(/^[\udc00-\udfff]/, "")}`
}

/** A terminal would obey a pasted control character even within quotes, so its bytes are written as escapes. */
const quoted = (word: string): string =>
  /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)
    ? word
    : `'${
      word.replaceAll("'", `'\\''`).replace(invisible, (one) =>
        `'$'${encodeURIComponent(one).replaceAll("%", "\\x")}''`)
    }'`

export const commandText = (words: ReadonlyArray<string>): string => words.map(quoted).join(" ")

/** Proposes the name of a stream or a message rule, such as "plant_boiler" for the topic filter "plant/+/boiler". */
export const nameFor = (filter: string): string =>
  plainLetters(filter).match(/[a-z\d]+/g)?.slice(0, 4).join("_").slice(0, 40) ?? "messages"
