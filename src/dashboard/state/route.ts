// The open part and the open row. Both are in the address after "#", so links and the back button work.
import { Shared } from "./Shared.ts"

export const partNames = [
  "clients",
  "topics",
  "try",
  "access",
  "bridges",
  "rules",
  "plugins",
  "cluster",
  "settings",
  "log"
] as const
export type PartName = (typeof partNames)[number]

const read = () => {
  const [name, query] = location.hash.slice(1).split("?")
  const part = partNames.find((one) => one === name) ?? "clients"
  return { part, subject: new URLSearchParams(query).get("open") ?? undefined }
}

export const route = new Shared(read())
addEventListener("hashchange", () => route.set(read()))

export const go = (part: PartName, subject?: string): void => {
  location.hash = subject === undefined ? part : `${part}?${new URLSearchParams({ open: subject })}`
  route.set(read())
}
