// Hides secrets in the error of a service or a program, which may repeat what it was sent. Pure.
import { hidden } from "./shownAddress.ts"

/** A shorter secret is hidden only as a whole word, because it is a part of many words. */
const shortestPart = 6

const formEncoded = (text: string): string => String(new URLSearchParams({ "": text })).slice(1)

/** It also finds the encodings of URLs, forms and JSON. Call it before the text is cut. */
export const hideSecrets = (text: string, secrets: ReadonlyArray<string>): string => {
  const patterns = secrets.filter((one) => one !== "")
    .flatMap((one) => [one, encodeURIComponent(one.toWellFormed()), formEncoded(one), JSON.stringify(one).slice(1, -1)])
    .toSorted((a, b) => b.length - a.length)
    .map((one) => {
      const literal = one.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&")
      return one.length < shortestPart ? `(?<!\\w)${literal}(?!\\w)` : literal
    })
  return patterns.length === 0 ? text : text.replace(new RegExp(patterns.join("|"), "g"), hidden)
}
