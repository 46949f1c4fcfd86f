// All tables of the settings: those of the core, and those that features declare. app/settings/catalog.ts makes the
// catalog of the program. Settings carry the catalog that has made them, so code that has settings needs no other.
import { Record } from "effect"
import { coreSections, type Settings, type TableName } from "./Settings.ts"
import type { PlacedSection, SettingsDeclaration } from "./SettingsDeclaration.ts"
import type { Tree } from "./SettingsSource.ts"
import type { Fields, Section } from "./table.ts"

const madeBy = Symbol("catalog")

declare module "./Settings.ts" {
  interface Settings {
    /** A copy by `...` keeps it. It is a function, so comparisons and logs do not walk through the catalog. */
    readonly [madeBy]: () => Catalog
  }
}

interface ListedSection extends PlacedSection {
  /** A table of the core has none. */
  readonly declaredBy?: SettingsDeclaration
}

export class Catalog {
  readonly declarations: ReadonlyArray<SettingsDeclaration>
  /** In the order of `emqttd config dump`. */
  readonly sections: { readonly [Name in TableName]: ListedSection }
  readonly defaults: Settings
  /** The names of all kinds of alerts, which settings can refer to. */
  readonly alertNames: ReadonlyArray<string>
  private keys: Catalog["knownKeys"] | undefined = undefined

  constructor(declarations: ReadonlyArray<SettingsDeclaration>, alertNames: ReadonlyArray<string> = []) {
    this.alertNames = alertNames
    this.declarations = declarations
    // Each declaration has the tables that its feature adds to `Settings`.
    this.sections = Object.fromEntries(inOrder(declarations)) as Catalog["sections"]
    this.defaults = {
      ...Record.map(this.sections, ({ defaults }) => defaults),
      [madeBy]: (): Catalog => this
    } as Settings
  }

  has(name: string): name is TableName {
    return Object.hasOwn(this.sections, name)
  }

  /** The keys of each table, in the order for "did you mean". `listeners.*` stands for every listener. */
  get knownKeys(): ReadonlyMap<string, ReadonlyArray<string>> {
    return this.keys ??= new Map(
      Object.entries(this.sections)
        .sort(([, a], [, b]) => suggestionRank(a) - suggestionRank(b))
        .flatMap(([name, { example, fields }]) => keysOf(example === undefined ? name : `${name}.*`, fields))
    )
  }

  withPresets(given: Tree): Tree {
    return this.declarations.reduce((tree, { withPresets }) => withPresets?.(tree) ?? tree, given)
  }
}

const inOrder = (declarations: ReadonlyArray<SettingsDeclaration>): ReadonlyArray<readonly [string, ListedSection]> => {
  const added = declarations
    .flatMap((declaredBy) =>
      Object.entries<PlacedSection>(declaredBy.tables(declarations))
        .map(([name, section]) => [name, { ...section, declaredBy }] as const)
    )
    .sort(([, a], [, b]) => (a.place?.[1] ?? 0) - (b.place?.[1] ?? 0))
  const after = (table: string | undefined) => added.filter(([, { place }]) => place?.[0] === table)
  const all = [...Object.entries(coreSections).flatMap((entry) => [entry, ...after(entry[0])]), ...after(undefined)]
  const repeated = all.map(([name]) => name).find((name, index, names) => names.indexOf(name) !== index)
  if (repeated !== undefined) throw new Error(`The table ${repeated} is declared twice.`)
  return all
}

const suggestionRank = ({ suggested }: Section): number => suggested === "first" ? 0 : suggested === "last" ? 2 : 1

const keysOf = (table: string, fields: Fields): ReadonlyArray<readonly [string, ReadonlyArray<string>]> => {
  const all = Object.values(fields)
  const below = all.flatMap((one) => one.fields === undefined ? [] : keysOf(`${table}.${one.key}`, one.fields))
  return all.length === 0 ? [] : [[table, all.map(({ key }) => key)], ...below]
}

export const catalogOf = (settings: Settings): Catalog => settings[madeBy]()

export const declarationsOf = (settings: Settings) => catalogOf(settings).declarations

/** The name and the declaration of each table. */
export const sectionsOf = (settings: Settings) => Record.toEntries(catalogOf(settings).sections)

/** Replaces each table of the settings. Each value must have the type of its table. */
export const settingsBy = (settings: Settings, valueOf: (section: Section, name: TableName) => unknown) =>
  ({ ...settings, ...Record.map(catalogOf(settings).sections, valueOf) }) as Settings
