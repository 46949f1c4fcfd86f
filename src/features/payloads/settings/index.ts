// Declares the settings of payload formats, and checks that their tables fit each other.
import type { CrossError, SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { covers, overlaps } from "../../../mqtt/topicRelations.ts"
import { payloads, type PayloadSettings, tableError } from "./payloads.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly payloads: typeof payloads.defaults
  }
}

const conflictOf = ({ topics }: PayloadSettings, other: PayloadSettings) => {
  for (const own of topics) {
    const theirs = other.topics.find((one) => overlaps(own, one) && covers(own, one) === covers(one, own))
    if (theirs === undefined) continue
    const message = `"${own}" overlaps "${theirs}" of payloads.${other.name}, and neither is the narrower one`
    return { key: "topics", message }
  }
  return undefined
}

const errors = (all: ReadonlyArray<PayloadSettings>): ReadonlyArray<CrossError> =>
  all.flatMap((one, index) => {
    const table = ["payloads", one.name]
    if (!/^[\w-]{1,64}$/.test(one.name)) {
      return { paths: [table], message: "a name has 1 to 64 letters a-z, digits, - and _" }
    }
    const error = tableError(one) ?? all.slice(0, index).map((other) => conflictOf(one, other)).find(Boolean)
    return error === undefined ? [] : { paths: [[...table, error.key], table], message: error.message }
  })

export const hasDeclarations = ({ payloads }: { readonly payloads: ReadonlyArray<unknown> }): boolean =>
  payloads.length > 0

export const settings: SettingsDeclaration = {
  tables: () => ({ payloads: { ...payloads, category: "Clients and sessions", place: ["sparkplug", 5] } }),
  errors: ({ payloads }) => errors(payloads),
  fileChecks: { isNeeded: hasDeclarations, load: () => import("./fileChecks.ts") }
}
