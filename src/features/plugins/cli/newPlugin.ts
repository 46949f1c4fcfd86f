// `emqttd plugin new`: writes a working plugin, and beside it a file of types for editors. An existing plugin is never
// overwritten.
import { Console, Effect } from "effect"
import { mkdir, writeFile } from "node:fs/promises"
import { join } from "node:path"
import { pluginTypes } from "../../../../packaging/generated/pluginTypes.ts"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { isPluginName } from "../pluginFiles.ts"

const typesFile = "emqttd-plugin.d.ts"

const templateOf = (name: string): string =>
  `import type { Plugin } from ${JSON.stringify(`./${typesFile}`)}

export default {
  api: 1,
  name: "${name}",
  version: "1.0.0",
  description: "Drops readings that no sensor can have",

  // onMessage gets the messages under these topic filters.
  topics: ["sensors/#"],

  hooks: {
    onMessage(message, context) {
      const reading = message.json<{ humidity?: number }>()
      if (reading?.humidity !== undefined && reading.humidity > 100) {
        context.log.warning(\`\${message.clientId} says that the humidity is \${reading.humidity} %\`)
        return "drop"
      }
      return undefined // The message goes on as it is.
    }
  }
} satisfies Plugin
`

export const newPlugin = Effect.fnUntraced(function* (directory: string, name: string) {
  if (!isPluginName(name)) {
    return yield* exitWith(ExitCode.Usage, [`emqttd: the name of a plugin has letters, digits, - and _, not ${name}`])
  }
  const file = join(directory, `${name}.ts`)
  const written = yield* Effect.result(Effect.tryPromise({
    try: async () => {
      await mkdir(directory, { recursive: true })
      await writeFile(file, templateOf(name), { flag: "wx" })
      await writeFile(join(directory, typesFile), pluginTypes)
    },
    catch: fileErrorReason
  }))
  if (written._tag === "Failure") {
    return yield* exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${file}: ${written.failure}`])
  }
  yield* Console.log([
    `written: ${file}`,
    `Try it:  emqttd plugin test ${file} --topic sensors/a --message '{"humidity":120}'`,
    `Use it:  set plugins.directory = "${directory}" and reload the broker`
  ].join("\n"))
})
