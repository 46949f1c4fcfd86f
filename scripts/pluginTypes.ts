// Writes the types of plugins as text for `emqttd plugin new`, and beside the examples, from src/features/plugins/PluginApi.ts. Run it after each change of that file: node_modules/.bin/bun scripts/pluginTypes.ts
// Invariant: the files agree. test/features/plugins/cli/pluginCommand.long.test.ts compares them.
import * as fs from "node:fs"
import * as path from "node:path"

const root = path.resolve(import.meta.dirname, "..")

/** The text cannot be imported as a file, because the compiled broker has no files. */
export const pluginTypesModule = (): string => {
  const types = fs.readFileSync(path.join(root, "src/features/plugins/PluginApi.ts"), "utf8")
  const escaped = types.replaceAll("\\", "\\\\").replaceAll("`", "\\`").replaceAll("${", "\\${")
  return `// The types of plugins as text. scripts/pluginTypes.ts writes this file from src/features/plugins/PluginApi.ts.\n` +
    `export const pluginTypes = \`${escaped}\`\n`
}

export const typesBesideExamples = "docs/examples/plugins/emqttd-plugin.d.ts"

if (import.meta.main) {
  fs.copyFileSync(path.join(root, "src/features/plugins/PluginApi.ts"), path.join(root, typesBesideExamples))
  fs.writeFileSync(path.join(root, "packaging/generated/pluginTypes.ts"), pluginTypesModule())
}
