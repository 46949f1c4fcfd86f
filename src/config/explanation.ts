// Turns the explanation of a declaration (table.ts) into text for operators. Pure.
import { formatDuration, formatSize } from "./Quantity.ts"
import { grouped, type ValueShape } from "./settingCodecs.ts"

const sizeText = (bytes: number): string => bytes % 1024 === 0 ? `"${formatSize(bytes)}"` : `${grouped(bytes)} bytes`
const durationText = (millis: number): string => `"${formatDuration(millis)}"`

const rangeOf = (shape: ValueShape | undefined): string => {
  if (shape?.kind !== "number") throw new Error("Only the explanation of a number can have a {range}.")
  const write = shape.unit === "bytes" ? sizeText : shape.unit === "milliseconds" ? durationText : grouped
  return `${write(shape.minimum)} to ${write(shape.maximum)}`
}

/**
 * Returns the paragraphs, each on one line. An empty line in the source gives "". A line that is indented more than the
 * first one is an example: it stays on its own line and keeps the additional blanks.
 */
export const paragraphsOf = (explanation: string, shape?: ValueShape): ReadonlyArray<string> => {
  const indent = /^\n( *)/.exec(explanation)?.[1] ?? ""
  return explanation.replaceAll(`\n${indent}`, "\n").trim()
    .replace(/(?<=^\S.*)\n(?=\S)/gm, " ")
    .replace("{range}", () => rangeOf(shape))
    .split("\n")
}
