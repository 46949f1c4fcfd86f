// The open part, the open row and further parameters. All are in the address after "#", so links and the back button work.
import { type Part, type PartName, partOf } from "./parts.ts"
import { Shared } from "./Shared.ts"

type Parameters = Readonly<Record<string, string>>

const read = () => {
  const [name = "", query] = location.hash.slice(1).split("?")
  const parameters = new URLSearchParams(query)
  return {
    // The first address is read before the parts have added themselves.
    get part() {
      return partOf(name)
    },
    subject: parameters.get("open") ?? undefined,
    parameters
  }
}

export const route = new Shared(read())

/** Asks the user, and calls `leave` if the address may change. */
type Guard = (leave: () => void) => void

const guards = new Set<Guard>()
let shownHash = location.hash

/** A guard stands while the page has something that would be lost. Returns the function that removes it. */
export const guardRoute = (guard: Guard): () => void => {
  guards.add(guard)
  return () => void guards.delete(guard)
}

const follow = (): void => {
  shownHash = location.hash
  route.set(read())
}

const goToHash = (hash: string): void => {
  const leave = () => {
    location.hash = hash
    follow()
  }
  const [guard] = guards
  if (guard === undefined || hash === shownHash) leave()
  else guard(leave)
}

addEventListener("hashchange", () => {
  const wanted = location.hash
  if (guards.size === 0 || wanted === shownHash) return follow()
  // The back button has changed the address already.
  history.pushState(null, "", shownHash)
  goToHash(wanted)
})
addEventListener("beforeunload", (event) => guards.size > 0 && event.preventDefault())

const hashOf = (part: string, parameters: ReadonlyArray<Array<string>>): string =>
  parameters.length === 0 ? `#${part}` : `#${part}?${new URLSearchParams([...parameters])}`

export const go = (to: PartName | Part, subject?: string, parameters: Parameters | URLSearchParams = {}): void => {
  const part = typeof to === "string" ? to : to.name
  const open = subject === undefined ? [] : [["open", subject]]
  const given = new URLSearchParams(parameters)
  const { filters, name } = route.value.part
  const kept = [...route.value.parameters].filter(([key]) => name === part && filters?.includes(key) && !given.has(key))
  goToHash(hashOf(part, [...open, ...given, ...kept]))
}

/** Changes parameters without a new entry in the history. An empty value removes its parameter. */
export const setFilters = (changes: Readonly<Record<string, string | undefined>>): void => {
  const others = [...route.value.parameters].filter(([key]) => !Object.hasOwn(changes, key))
  const changed = Object.entries(changes).flatMap(([key, value]) => value ? [[key, value]] : [])
  history.replaceState(null, "", hashOf(route.value.part.name, [...others, ...changed]))
  follow()
}

/** Opens the form for a new row of a part, such as a stream, that takes the messages of a topic filter. */
export const goToNew = (part: PartName, filter: string): void => go(part, undefined, { form: "new", filter })
