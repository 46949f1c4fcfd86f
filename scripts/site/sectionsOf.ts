// Cuts a rendered page into the sections that the search finds.
import type { Section } from "./browser/ManualSearch.ts"
import { addressOf } from "./pages.ts"

/** A long section is cut into pieces, so that words which stand together rank first. */
const pieceLength = 1_200

const entities: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', "#39": "'" }

/** Each paragraph, item and row becomes a line. */
const textOf = (html: string): string =>
  html.replaceAll(/<(a class="header-anchor"|span class="lang"|thead)[^]*?<\/(?:a|span|thead)>/g, "")
    .replaceAll(/\s+/g, " ")
    .replaceAll(/<\/(?:p|li|tr|pre)>/g, "\n")
    .replaceAll(/<\/td> ?<td[^>]*>/g, " · ")
    .replaceAll("<br>", " ")
    .replaceAll(/<[^>]*>/g, "")
    .replaceAll(/&(amp|lt|gt|quot|#39);/g, (_, name: string) => entities[name] ?? "")
    .replaceAll(/ *\n\s*/g, "\n").trim()

const piecesOf = (text: string): ReadonlyArray<string> => {
  const pieces = [""]
  for (const line of text.split("\n")) {
    const last = pieces.pop() ?? ""
    pieces.push(...last.length > pieceLength ? [last, line] : [`${last}\n${line}`.trim()])
  }
  return pieces
}

export const sectionsOf = (file: string, part: string, html: string): ReadonlyArray<Section> => {
  // The list of pages has many words and answers no question.
  if (file === "README.md") return []
  const text = html.slice(html.indexOf("<main"), html.indexOf("<footer"))
  const found = [...text.matchAll(/<h(\d) id="([^"]*)"[^>]*>([^]*?)<\/h\1>([^]*?)(?=<h\d id=|$)/g)]
  const title = textOf(found[0]?.[3] ?? "")
  return found.flatMap(([, level, anchor, heading = "", body = ""]) =>
    piecesOf(textOf(body)).map((piece) => ({
      address: level === "1" ? addressOf(file) : `${addressOf(file)}#${anchor}`,
      part,
      title,
      heading: textOf(heading),
      text: piece
    }))
  )
}
