// Runs the broker of a test from the built npm package, through its public interface. `make test-node` asks for this.
import { createRequire } from "node:module"
import { settingsTree } from "../../src/config/renderSettings.ts"
import type { Settings } from "../../src/config/Settings.ts"
import type * as Library from "../../src/library/index.ts"
import { missingSqlite } from "../../src/base/platform/sqlite.ts"

export const usesPackage = process.env["EMQTTD_TEST_PACKAGE"] === "1"

/** The broker gets these `sections` of the settings. It stores in SQLite if the runtime can. */
export const startPackagedBroker = (settings: Settings, sections: ReadonlyArray<string>): Promise<Library.Broker> => {
  // Vitest would translate the files of an import.
  const { createBroker }: typeof Library = createRequire(import.meta.url)("emqttd")
  const tables = Object.entries(settingsTree(settings)).filter(([name]) => sections.includes(name))
  return createBroker({
    node: { data_dir: settings.node.dataDir },
    store: { engine: missingSqlite() === undefined ? "sqlite" : "memory" },
    ...Object.fromEntries(tables)
  })
}
