// Turns a Redis command with placeholders (`HGET mqtt_user:%u password`) into a list of arguments. A value is part of
// one argument, even if it contains spaces or line ends.
import { InputError } from "../../std/InputError.ts"
import { commandWords } from "./commandWords.ts"
import { cutTemplate, fill, type Names, type Placeholder, placeholdersIn, type Template } from "./placeholders.ts"

export interface CommandTemplate {
  readonly words: ReadonlyArray<Template>
  readonly uses: ReadonlySet<Placeholder>
}

export const parseCommandTemplate = (template: string): CommandTemplate | InputError => {
  const split = commandWords(template)
  if (split instanceof InputError) return split
  const words = split.map(({ text }) => cutTemplate(text))
  const [name] = words
  if (name === undefined) return new InputError("empty")
  if (name.placeholders.length > 0) return new InputError("the command's name cannot be a placeholder")
  return { words, uses: placeholdersIn(words) }
}

/** Returns undefined if a value is missing, so there is nothing to ask for. */
export const argumentsOf = ({ words }: CommandTemplate, names: Names): ReadonlyArray<string> | undefined => {
  const filled = words.map((word) => fill(word, names))
  return filled.every((word) => word !== undefined) ? filled : undefined
}
