// Writes docs/defaults.md, a table of all settings with their defaults, from etc/emqttd.toml. Run it after each change
// of that file: node_modules/.bin/bun scripts/defaults.ts
// Invariant: the two files agree. test/config/defaults.test.ts compares them.
import * as fs from "node:fs"
import * as path from "node:path"

const root = path.resolve(import.meta.dirname, "..")

/**
 * `manual` is the text of etc/emqttd.toml. There, each table has its settings as lines `#key = default`. The headers of
 * bridges are comments too, because there is no bridge by default.
 */
export const defaultsPage = (manual: string): string => {
  const rows: Array<string> = []
  let table = ""
  for (const line of manual.split("\n")) {
    const [, name] = /^#?\[{1,2}([\w.]+)\]{1,2}$/.exec(line) ?? []
    const [, key, value] = /^#([a-z][a-z0-9_]*) = (.*)$/.exec(line) ?? []
    if (name !== undefined) table = name
    else if (key !== undefined && value !== undefined) {
      rows.push(`| \`${table}.${key}\` | \`${value.replaceAll("|", "\\|")}\` |`)
    }
  }
  return [
    "# Defaults",
    "",
    "All settings with their defaults. [etc/emqttd.toml](../etc/emqttd.toml) explains each one, with its range and what happens at a limit;",
    "`emqttd config dump` shows the values in force. The keys under `listeners.tcp` and `listeners.ws` hold for every listener,",
    "and those under `bridges.cloud` for every bridge.",
    "",
    "| setting | default |",
    "|---|---|",
    ...rows,
    ""
  ].join("\n")
}

if (import.meta.main) {
  const manual = fs.readFileSync(path.join(root, "etc/emqttd.toml"), "utf8")
  fs.writeFileSync(path.join(root, "docs/defaults.md"), defaultsPage(manual))
}
