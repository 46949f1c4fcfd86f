// Assembles all tables of the settings from the core and the features, and reads settings with them.
import { Catalog } from "../../config/Catalog.ts"
import { decodeSettings as decodeWith } from "../../config/decodeSettings.ts"
import { loadSettings as loadWith } from "../../config/loadSettings.ts"
import { alertKinds } from "../alertKinds.ts"
import { features } from "../features.ts"

export const catalog = new Catalog(features.flatMap(({ settings }) => settings ?? []), [...alertKinds.keys()])

export const defaultSettings = catalog.defaults
export const decodeSettings = decodeWith.bind(undefined, catalog)
export const loadSettings = loadWith.bind(undefined, catalog)
