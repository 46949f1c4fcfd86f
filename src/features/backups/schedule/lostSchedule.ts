// Decides whether a node has lost its schedule. The file of the catalog says that it had one, and a restore creates it.
import { existsSync } from "node:fs"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { catalogFile } from "../settings.ts"

/** An operator ends a schedule on purpose with `directory = ""`. Other stores than SQLite cannot have one. */
export const hasLostSchedule = ({ originOf, settings: { backup, node, store } }: LoadedSettings): boolean =>
  backup.directory === "" && store.engine === "sqlite" && store.durability !== "memory" &&
  existsSync(catalogFile(node.dataDir)) && originOf(["backup", "directory"]) === undefined
