// Writes etc/emqttd.toml and the library's types of the settings from the declarations in src/config/sections/, and the
// lists of settings, commands, endpoints, metrics and alerts in docs/reference/. Run it with `make settings`.
// test/config/defaults.test.ts fails if one of the files is stale.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { catalog } from "../src/app/settings/catalog.ts"
import { listenerTypes, usualPorts } from "../src/config/listenerTypes.ts"
import { webSocketFields } from "../src/config/sections/listener.ts"
import { choice, integer, type ValueShape } from "../src/config/settingCodecs.ts"
import { paragraphsOf, type Section, type Setting, setting } from "../src/config/table.ts"
import { openApi } from "../src/manage/web/openApi.ts"
import { alertsPage } from "./reference/alertsPage.ts"
import { apiPage } from "./reference/apiPage.ts"
import { commandsPage } from "./reference/commandsPage.ts"
import { type Lines, withGenerated } from "./reference/markdown.ts"
import { metricsPage } from "./reference/metricsPage.ts"
import { defaultOf, settingsPage } from "./reference/settingsPage.ts"
import { helpDocs } from "./release/helpDocs.ts"
import { settingsTypes } from "./settingsTypes.ts"
import { features } from "../src/app/features.ts"
import { loadDefinition } from "../src/manage/resources.ts"

const introduction = `
  emqttd: all settings with their defaults. To change a setting, remove the "#" before its key. The other comments are
  the manual. Without a file the broker uses exactly these values.

  The broker reads the first of these files that exists: --config FILE, $EMQTTD_CONFIG, ./emqttd.toml,
  /etc/emqttd/emqttd.toml. It also accepts YAML with the same keys, if the file name ends in .yaml or .yml.

  The environment takes precedence over the file: EMQTTD_LISTENERS__TCP__PORT=1884, with two underscores between levels.
  Flags take precedence over both: --port 1884, --set session.max_inflight=64. \`emqttd check --config FILE\` tests a
  file, and \`emqttd config dump\` shows the settings in force.

  Durations: "500ms", "10s", "1m30s", "2h", "7d"; a plain number means milliseconds. Some settings also accept "never".
  Sizes: "64KiB", "1MiB" (powers of 1,024), "1MB" (powers of 1,000); a plain number means bytes.

  Limits: the broker reports each limit that is reached. The client gets the reason code named here. "3.x" is the return
  code for MQTT 3.1 and 3.1.1, which have only a few. A counter counts each case, and the log has a line about it.
  Repeats are condensed (log.repeat_interval).`

/** A table as etc/emqttd.toml shows it. */
interface ShownTable {
  readonly name: string
  readonly header: string
  readonly explanation: string | undefined
  readonly settings: ReadonlyArray<Setting>
}

/** The second default listener shows the keys for WebSocket. */
const webSocketListener: ShownTable = {
  name: "listeners.ws",
  header: "[listeners.ws]",
  explanation: "MQTT over WebSocket, for web pages. All keys of [listeners.tcp] are allowed here too.",
  settings: [
    setting("type", "Type", choice(listenerTypes), "ws")`
      "ws", or "wss" with TLS.`,
    setting("port", "Port", integer(0, 65_535), usualPorts.ws)`
      If this port is in use, the broker exits with code 69. But if the settings mention no listener, it logs a warning
      and starts without WebSocket.`,
    ...Object.values(webSocketFields)
  ]
}

const shownTables = (table: string, { example, explanation, fields }: Section): ReadonlyArray<ShownTable> => {
  const all = Object.values(fields)
  const name = example === undefined ? table : `${table}.${example}`
  // The header of a named table is a comment, because it would create that table.
  const shown = { name, header: example === undefined ? `[${name}]` : `#[${name}]`, explanation, settings: all }
  switch (table) {
    case "listeners": {
      const settings = all.filter((one) => !webSocketListener.settings.includes(one))
      return [{ ...shown, header: `[${name}]`, settings }, webSocketListener]
    }
    case "http_listeners": // [http] explains its keys
      return [{ ...shown, settings: [] }]
    case "zones": // the explanation has the example
      return [{ ...shown, header: "[zones]" }]
  }
  const lists = all.flatMap(({ explanation, fields, key }) =>
    fields === undefined
      ? []
      : [{ name: `${name}.${key}`, header: `#[[${name}.${key}]]`, explanation, settings: Object.values(fields) }]
  )
  return [{ ...shown, settings: all.filter((one) => one.fields === undefined) }, ...lists]
}

/** Few brokers need these tables, so they come last. */
const last = ["bridges", "message_rules", "sinks", "kafka_sources", "plugins", "plugin_settings", "sys"]

const sorted = Object.entries(catalog.sections).sort(([a], [b]) => last.indexOf(a) - last.indexOf(b))

const tables = sorted.flatMap(([name, section]) => shownTables(name, section))

/** Breaks a paragraph into lines of at most 98 characters. A line neither begins nor ends with "=". */
const linesOf = (paragraph: string): ReadonlyArray<string> =>
  paragraph.match(/(?:^ *|(?=\S)).{1,98}(?<! =)(?= (?!= )|$)|\S+/g) ?? [""]

const comment = (explanation: string | undefined, shape?: ValueShape): ReadonlyArray<string> =>
  explanation === undefined
    ? []
    : paragraphsOf(explanation, shape).flatMap(linesOf).map((line) => `# ${line}`.trimEnd())

const settingsFile = (): ReadonlyArray<string> => [
  ...comment(introduction),
  ...tables.flatMap(({ explanation, header, settings }) => [
    "",
    ...comment(explanation),
    header,
    ...settings.flatMap((one) => ["", ...comment(one.explanation, one.codec.shape), `#${one.key} = ${defaultOf(one)}`])
  ])
]

const inRepository = (file: string): string => path.resolve(import.meta.dirname, "..", file)

const referencePage = (name: string, lines: Lines): readonly [string, string] => {
  const file = `docs/reference/${name}`
  return [file, withGenerated(fs.readFileSync(inRepository(file), "utf8"), lines)]
}

/** The text of each file, by its path in the repository. */
export const generatedFiles: ReadonlyMap<string, string> = new Map([
  ["etc/emqttd.toml", `${settingsFile().join("\n")}\n`],
  referencePage("settings.md", settingsPage(sorted)),
  referencePage("commands.md", commandsPage(await Effect.runPromise(helpDocs))),
  referencePage("api.md", apiPage(openApi(await loadDefinition(features)))),
  referencePage("metrics.md", metricsPage()),
  referencePage("alerts.md", alertsPage()),
  ["packaging/generated/BrokerSettings.ts", `${settingsTypes().join("\n")}\n`]
])

if (import.meta.main) {
  for (const [file, text] of generatedFiles) fs.writeFileSync(inRepository(file), text)
}
