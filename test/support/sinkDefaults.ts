// The types of sinks that the features declare, and the settings of a sink that sets only its type.
import { Record, Result } from "effect"
import { catalog, decodeSettings } from "../../src/app/settings/catalog.ts"
import { sinkTypesIn } from "../../src/features/messageRules/settings/sinks.ts"

export const sinkDeclarations = sinkTypesIn(catalog.declarations)
export const sinkTypes = Record.keys(sinkDeclarations)

const source = { tree: { sinks: { any: { type: "postgres" } } }, originOf: () => undefined }
const { name: _, ...defaults } = Result.getOrThrow(decodeSettings([source])).sinks[0]!

export const sinkDefaults = defaults
