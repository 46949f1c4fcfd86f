// Hides secrets in the error of a service or a program, which may repeat what it was sent. Pure.
import { hidden } from "./shownAddress.ts"

/** A shorter secret is hidden only as a whole word, because it is a part of many words. */
const shortestPart = 6

const formEncoded = (text: string): string => String(new URLSearchParams({ "": text })).slice(1)

/** A long secret is searched as plain text, because a regular expression has a size limit. */
const finderOf = (secret: string): RegExp | string =>
  secret.length >= shortestPart
    ? secret
    : new RegExp(`(?<!\\w)${secret.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&")}(?!\\w)`)

/** It also finds the encodings of URLs, forms and JSON. Call it before the text is cut. */
export const hideSecrets = (text: string, secrets: ReadonlyArray<string>): string =>
  secrets.filter((one) => one !== "")
    .flatMap((one) => [one, encodeURIComponent(one.toWellFormed()), formEncoded(one), JSON.stringify(one).slice(1, -1)])
    .toSorted((a, b) => b.length - a.length)
    .map(finderOf)
    .reduce((shown, finder) => shown.flatMap((part) => part.split(finder)), [text])
    .join(hidden)
