// The open part, the open row and further parameters. All are in the address after "#", so links and the back button work.
import { Shared } from "./Shared.ts"

export const partNames = [
  "overview",
  "clients",
  "topics",
  "streams",
  "try",
  "listeners",
  "access",
  "bridges",
  "rules",
  "plugins",
  "cluster",
  "settings",
  "changes",
  "log"
] as const
export type PartName = (typeof partNames)[number]

type Parameters = Readonly<Record<string, string>>

const read = () => {
  const [name, query] = location.hash.slice(1).split("?")
  const part = partNames.find((one) => one === name) ?? "overview"
  const parameters = new URLSearchParams(query)
  return { part, subject: parameters.get("open") ?? undefined, parameters }
}

export const route = new Shared(read())
addEventListener("hashchange", () => route.set(read()))

export const go = (part: PartName, subject?: string, parameters: Parameters | URLSearchParams = {}): void => {
  const open = subject === undefined ? [] : [["open", subject]]
  const query = String(new URLSearchParams([...open, ...new URLSearchParams(parameters)]))
  location.hash = query === "" ? part : `${part}?${query}`
  route.set(read())
}

/** Opens the form for a new stream or a new message rule that takes the messages of a topic filter. */
export const goToNew = (part: "streams" | "rules", filter: string): void => go(part, undefined, { form: "new", filter })
