// Finds out from the metadata whether the sink may write to its topics. It writes nothing.
import { Effect } from "effect"
import { counted, fitsGlob } from "../../../base/std/text.ts"
import type { Template } from "../../messageRules/index.ts"
import type { KafkaClient } from "../client/KafkaClient.ts"
import { failureOf, KafkaCode, type KafkaFailed } from "../client/KafkaFailed.ts"
import { metadata } from "../client/wire.ts"

/** The bit of Write among the authorized operations. Servers that do not report them send a negative number. */
const write = 1 << 4

interface Described {
  readonly name: string
  readonly errorCode: number
  readonly topicAuthorizedOperations?: number
}

const codeOf = ({ errorCode, topicAuthorizedOperations: operations = -1 }: Described): number =>
  errorCode || (operations < 0 || (operations & write) !== 0 ? 0 : KafkaCode.TopicAuthorizationFailed)

/** True if values for the placeholders can give this name. */
const fits = ({ texts }: Template, name: string): boolean =>
  fitsGlob(texts, name) && !(texts[0] === "" && name.startsWith("_"))

export class TopicAccess {
  /** Undefined if the topic has placeholders. */
  readonly fixed: string | undefined
  /** Names the topic without the values of a result. */
  readonly subject: string
  private readonly client: KafkaClient
  private readonly template: Template
  private readonly timeoutMillis: number
  /** The last result of `findWritable`. It spares the list of all topics. */
  private writable: string | undefined

  constructor(client: KafkaClient, template: Template, timeoutMillis: number) {
    this.client = client
    this.template = template
    this.timeoutMillis = timeoutMillis
    this.fixed = template.paths.length === 0 ? template.texts.join("") : undefined
    this.subject = `topic "${template.texts.join("*")}"`
  }

  /** `null` asks for all topics that the user may see. */
  private describe(names: Array<string> | null): Effect.Effect<ReadonlyArray<Described>, KafkaFailed> {
    return Effect.map(this.client.requestAny(metadata(names, false, true), this.timeoutMillis), ({ topics }) => topics)
  }

  /** Finds a topic that fits the placeholders, and that the user may write to. */
  readonly findWritable = Effect.fnUntraced(
    { self: this },
    function* (this: TopicAccess, besides: ReadonlyMap<string, unknown> = new Map()) {
      const among = (topics: ReadonlyArray<Described>) =>
        topics.find((one) => codeOf(one) === 0 && !besides.has(one.name) && fits(this.template, one.name))?.name
      const known = this.writable === undefined ? undefined : among(yield* this.describe([this.writable]))
      return this.writable = known ?? among(yield* this.describe(null))
    }
  )

  /** Returns the finding of a dry run. */
  readonly probe = Effect.fnUntraced({ self: this }, function* (this: TopicAccess) {
    const { client, fixed, subject, timeoutMillis } = this
    const name = fixed ?? (yield* this.findWritable())
    if (name === undefined) return yield* failureOf(KafkaCode.UnknownTopicOrPartition, subject)
    const [described] = yield* this.describe([name])
    const code = described === undefined ? KafkaCode.UnknownTopicOrPartition : codeOf(described)
    if (code !== 0) return yield* failureOf(code, subject)
    const topic = (yield* client.metadata([name], { maxAgeMillis: 0, timeoutMillis })).topics.get(name)
    if (topic !== undefined && "_tag" in topic) return yield* topic
    const leaders = topic?.leaders ?? []
    if (leaders.includes(-1)) return yield* failureOf(KafkaCode.LeaderNotAvailable, subject)
    // A node often advertises an address that only its own network can reach.
    yield* Effect.forEach(new Set(leaders), (node) => client.request(node, metadata([], false), timeoutMillis), {
      concurrency: 8
    })
    const isKnown = (described?.topicAuthorizedOperations ?? -1) >= 0
    return `topic "${name}" has ${counted(leaders.length, "partition")}, and ` +
      (isKnown ? "the user may write to it" : "the server does not tell whether the user may write to it")
  })
}
