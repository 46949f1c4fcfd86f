// Sends a command to Redis or Valkey for each result, such as `XADD readings * temp ${temp}`. A value is one argument,
// whatever it contains.
import { Effect } from "effect"
import type { BackendFailure } from "../../access/backends/Backend.ts"
import { openRedis } from "../../access/backends/openRedis.ts"
import { templateFields } from "../Envelope.ts"
import { type OpenSink, SinkFailed } from "../Sink.ts"
import { textOf } from "../sql/Value.ts"
import { filled, parseTemplate, type Template } from "../template.ts"
import { KeptConnections } from "./KeptConnections.ts"
import { needsUrl, reach } from "./reach.ts"
import { together } from "./eachResult.ts"

/**
 * The code of an error is its first word, after the name of the sink. A value can cause only these two codes. The
 * others, such as OOM, READONLY and NOAUTH, concern all results.
 */
const aboutData = /^\S+ (?:WRONGTYPE|ERR) /

const failureOf = ({ kind, message }: BackendFailure): SinkFailed =>
  new SinkFailed({ trouble: kind === "refused" && aboutData.test(message) ? "data" : "passing", message })

/** Words are separated by spaces. A word in double quotes may contain spaces. */
const wordsOf = (template: string): ReadonlyArray<Template> | string => {
  const words = template.match(/"[^"]*"|[^\s"]+/g) ?? []
  if (words.length === 0) return "a command is needed, as in HSET ${clientid} temp ${temp}"
  if (words[0]?.includes("${") === true) return "the name of the command must not be a placeholder"
  const parsed = words.map((word) => parseTemplate(word.replace(/^"(.*)"$/s, "$1")))
  return parsed.find((one) => typeof one === "string") ?? parsed as ReadonlyArray<Template>
}

export const openSink: OpenSink = (settings) =>
  Effect.gen(function* () {
    yield* needsUrl(settings)
    const connections = yield* KeptConnections.make(
      settings,
      Effect.flatMap(
        reach(settings),
        (destination) => Effect.mapError(openRedis(`sinks.${settings.name}`, destination), failureOf)
      )
    )
    return {
      writer: (template) => {
        const words = wordsOf(template)
        if (typeof words === "string") return words
        return {
          write: (results) =>
            connections.use(({ command }) =>
              together(results, (result) =>
                Effect.asVoid(Effect.mapError(
                  command(words.map((word) => filled(word, templateFields(result), textOf))),
                  failureOf
                )))
            )
        }
      }
    }
  })
