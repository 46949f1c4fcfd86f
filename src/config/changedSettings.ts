// Compares the current settings with those of a reload. Pure.
import { Equal } from "effect"
import { sectionsOf, settingsBy } from "./Catalog.ts"
import type { Settings } from "./Settings.ts"
import { valueAt } from "./SettingsSource.ts"
import { isLive, type Section } from "./table.ts"

/** The settings of a table that a reload does not apply, by the names of their properties. */
const fixedOf = (section: Section) => Object.entries(section.fields).filter(([, one]) => !isLive(section, one))

/** Returns the changed keys, such as "router.topic_cache", whose new values need a restart. */
export const changedForRestart = (inForce: Settings, next: Settings): ReadonlyArray<string> =>
  sectionsOf(next).flatMap(([table, section]) =>
    fixedOf(section)
      .filter(([name]) => !Equal.equals(valueAt(inForce, [table, name]), valueAt(next, [table, name])))
      .map(([, { key }]) => `${table}.${key}`)
  )

/** The current settings, with those values of `next` that a reload applies. */
export const withLiveTables = (inForce: Settings, next: Settings): Settings =>
  settingsBy(next, (section, table) => {
    const fixed = fixedOf(section).map(([name]) => [name, valueAt(inForce, [table, name])])
    if (fixed.length === 0) return next[table]
    if (fixed.length === Object.keys(section.fields).length) return inForce[table]
    return { ...next[table], ...Object.fromEntries(fixed) }
  })
