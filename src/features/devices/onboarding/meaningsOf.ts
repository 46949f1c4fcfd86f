// Decides what each column of an imported file means: by the user's mapping, or else by its heading. Pure.
import type { ColumnMapping } from "./api.ts"
import { type Column, columns } from "./columns.ts"

type Headings = Partial<Record<Column, string>>

const byWord = (headings: Headings): ReadonlyMap<string, Column> =>
  new Map(columns.flatMap((column) => (headings[column]?.split(" ") ?? []).map((word) => [word, column] as const)))

const certain = byWord({
  name: "name user username userid device devicename",
  password: "password",
  client_id: "clientid",
  tags: "tags tag",
  topics: "topics topic",
  display_name: "displayname",
  note: "note notes",
  generated: "generated"
})

/** These count only if no other column has their meaning. */
const likely = byWord({
  name: "deviceid login benutzer benutzername geräteid utilisateur usuario",
  password: "passwort kennwort motdepasse contraseña wachtwoord senha pwd",
  display_name: "friendlyname anzeigename bezeichnung",
  note: "notiz bemerkung"
})

const wordOf = (heading: string): string => heading.slice(0, 200).normalize().toLowerCase().replace(/[\s_"-]/g, "")

export const isSameHeading = (one: string, other: string): boolean => wordOf(one) === wordOf(other)

/** Undefined stands for a column that is ignored. */
export const meaningsOf = (
  headings: ReadonlyArray<string>,
  mapping: ColumnMapping
): ReadonlyArray<Column | undefined> => {
  const words = headings.map(wordOf)
  const given = new Map(mapping.map(({ heading, meaning }) => [wordOf(heading), meaning]))
  const meanings = words.map((word) => given.get(word))
  const taken = new Set(meanings)
  const free = words.filter((word) => !given.has(word))
  // Beside "Device ID", the column "Name" has the names for people.
  const isNameForPeople = (taken.has("name") || free.some((word) => likely.get(word) === "name")) &&
    !taken.has("display_name") && !free.includes("displayname")
  for (const [at, word] of words.entries()) {
    const meaning = word === "name" && isNameForPeople ? "display_name" : certain.get(word)
    if (!taken.has(meaning)) meanings[at] ??= meaning
  }
  for (const meaning of meanings) taken.add(meaning)
  for (const [at, word] of words.entries()) {
    const meaning = likely.get(word)
    if (!taken.has(meaning)) meanings[at] ??= meaning
  }
  return meanings.map((meaning) => meaning === "ignore" ? undefined : meaning)
}
