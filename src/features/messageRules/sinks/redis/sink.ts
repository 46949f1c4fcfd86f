// Sends a command to Redis or Valkey for each result, such as `XADD readings * temp ${temp}`. A value is one argument,
// whatever it contains.
import { Effect, flow, Result } from "effect"
import { type CommandWord, commandWords } from "../../../../access/backends/commandWords.ts"
import { openRedis } from "../../../../access/backends/openRedis.ts"
import { InputError } from "../../../../base/std/InputError.ts"
import { templateFields } from "../../Envelope.ts"
import type { OpenSink } from "../../Sink.ts"
import { parseJson } from "../../sql/Value.ts"
import { filledText, invalidTemplate, type Parsed, parseTemplate, type Template } from "../../template.ts"
import { filledRaw } from "../filledRaw.ts"
import { needsUrl, reach } from "../reach.ts"
import { type Classify, databaseFailure, sinkPool } from "../sinkPool.ts"
import { eachAlone, together, writeFitting } from "../writeFitting.ts"

/** The first line that matches the error counts. ERR and NOPERM have no finer codes, and Redis has only one language. */
const classes: ReadonlyArray<readonly [errors: RegExp, ...ReturnType<Classify>]> = [
  [
    /^(?:LOADING|BUSY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|NOREPLICAS|UNBLOCKED|ERR max number of)\b/,
    "passing",
    "the server is not ready"
  ],
  [/^(?:OOM|MISCONF|READONLY)\b/, "passing", "the server takes no writes"],
  [/^(?:NOAUTH|WRONGPASS|DENIED|NOPROTO)\b/, "setting", "the server refuses the user"],
  [/^(?:MOVED|ASK|REDIRECT)\b/, "setting", "another node of a cluster has the key"],
  [/^NOPERM .*\bto run the\b/, "setting", "the user may not run the command"],
  [
    /^(?:NOSCRIPT|ERR (?:unknown (?:sub)?command|wrong number of arg|Error compiling|Function not found))/i,
    "setting",
    "the command is wrong"
  ],
  [/^NOPERM\b/, "data", "the user may not use the key or channel"]
]

/** All other errors concern one key or value: WRONGTYPE, ERR, BUSYKEY, NOGROUP, CROSSSLOT, and those of scripts. */
const classifier = (hasFixedKey: boolean): Classify => ({ code, text }) => {
  const [, verdict = "data", meaning = "the server refuses a key or value"] =
    classes.find(([errors]) => errors.test(text)) ?? []
  return [code === "NOPERM" && hasFixedKey ? "setting" : verdict, meaning]
}

type Word = Template & Pick<CommandWord, "isJson">

const wordOf = ({ isJson, text }: CommandWord, index: number): Parsed<Word> =>
  Result.flatMap(
    parseTemplate(text),
    (template) =>
      isJson && parseJson(template.texts.join("1")) === undefined
        ? invalidTemplate(`word ${index + 1} is not valid JSON. Correct it, or write it as "a ""quoted"" word"`)
        : Result.succeed({ ...template, isJson })
  )

const wordsOf = (template: string): Parsed<ReadonlyArray<Word>> => {
  const words = commandWords(template)
  if (words instanceof InputError) return invalidTemplate(words.reason)
  if (words.length === 0) return invalidTemplate("a command is needed, as in HSET ${clientid} temp ${temp}")
  if (words[0]?.text.includes("${")) return invalidTemplate("the name of the command must not be a placeholder")
  return Result.all(words.map(wordOf))
}

/** These commands have keys after their first argument. */
const hasLaterKeys = /^(?:EVAL|FCALL|MSET|JSON\.MSET|TS\.MADD|DEL|UNLINK|RENAME|COPY|[LS]MOVE|XGROUP)/i

export const openSink: OpenSink = Effect.fnUntraced(function* (settings) {
  yield* needsUrl(settings)
  const name = `sinks.${settings.name}`
  const failed = Effect.mapError(databaseFailure(name, classifier(true)))
  const open = Effect.flatMap(reach(settings), (destination) => failed(openRedis(name, destination)))
  const connections = yield* sinkPool(settings, open)
  const ping = connections.use(({ command }) => failed(command(["PING"])))
  return {
    probe: Effect.as(ping, "the server accepts the user"),
    writer: (template) =>
      Result.map(wordsOf(template), (words) => {
        const hasFixedKey = words[1]?.paths.length === 0 && !hasLaterKeys.test(template.trim())
        const written = flow(Effect.mapError(databaseFailure(name, classifier(hasFixedKey))), Effect.asVoid)
        // Redis also runs the commands behind one that fails. So after a failure, each command waits for its reply.
        let isCareful = false
        const send = (commands: ReadonlyArray<ReadonlyArray<string | Buffer>>) => {
          const all = isCareful
            ? eachAlone(commands, (one) => connections.use(({ command }) => written(command(one)), one))
            : connections.use(({ command }) => together(commands, (one) => written(command(one))), commands.flat())
          return all.pipe(
            Effect.tap(Effect.sync(() => isCareful = false)),
            Effect.tapError(({ kind }) => Effect.sync(() => isCareful = kind !== "data"))
          )
        }
        return {
          write: (results) =>
            writeFitting(name, results, (result) => {
              const fields = templateFields(result)
              return words.map((word) => word.isJson ? filledText(word, fields) : filledRaw(word, fields))
            }, send)
        }
      })
  }
})
