// Advice for errors that are hard to see in a settings text: special characters of web pages and word processors, and
// backslashes.

export const backslashAdvice =
  `a backslash in double quotes begins an escape: \\t is a tab. Write a path in single quotes, as in 'C:\\temp\\new'`

const strange: ReadonlyArray<readonly [found: RegExp, advice: string]> = [
  [/[\u201c-\u201f\u2018-\u201b\u00ab\u00bb]/, `there are typographic quotes on this line; type " instead`],
  [/[\u00a0\u2000-\u200b\u202f\u3000]/, "there is a no-break or another special space on this line; type a normal one"],
  [/[\uff01-\uff5e]/, "there are full-width characters on this line; type normal ones"]
]

const fence = /^\s*(?:```|~~~)/
const fenceAdvice = "the lines with ``` or ~~~ belong to the page that the text was copied from; remove them"

/** Returns advice for a line with a syntax error, or "". */
export const adviceForLine = (text: string, line: number | undefined): string => {
  const content = line === undefined ? "" : text.split("\n")[line - 1] ?? ""
  const advice = fence.test(text) || fence.test(content)
    ? fenceAdvice
    : strange.find(([found]) => found.test(content))?.[1]
  return advice === undefined ? "" : `; ${advice}`
}
