// Turns the options of `emqttd sub` into a checked request.
// Invariant: wrong usage throws a UsageError here, before there is a connection.
import { SubscriptionOption } from "../../mqtt/encodeClient.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { type ClientArguments, UsageError } from "./ClientArguments.ts"
import { brokerOf, sessionOf, urlOf } from "./brokerOf.ts"
import { propertiesOf } from "./propertiesOf.ts"
import { formatOption, type MessageFormat, payloadFormat, verboseFormat } from "./messageFormat.ts"
import type { subOptions } from "./options.ts"
import type { Warn } from "./printError.ts"
import { KeptBirths } from "./KeptBirths.ts"
import { Replay } from "./Replay.ts"
import { SparkplugPrinting } from "./SparkplugPrinting.ts"

type SubArguments = ClientArguments<keyof typeof subOptions>

const filters = (
  args: SubArguments,
  name: "topic" | "filterOut" | "unsubscribe",
  more: ReadonlyArray<string> = []
): ReadonlyArray<string> => {
  const all = [...more, ...args.all(name)]
  const bad = all.find((filter) => !validateTopicFilter(filter))
  if (bad !== undefined) throw new UsageError(`${args.nameOf(name)} ${bad}: not a topic filter`)
  return all
}

const formatOf = (args: SubArguments): MessageFormat => {
  const end = args.has("noNewline") ? "" : "\n"
  const format = args.text("format")
  if (format !== undefined) return formatOption(format, end, args.has("pretty"))
  return args.has("verbose") ? verboseFormat(end) : payloadFormat(end)
}

/** A script gets the bytes of Sparkplug B unless it asks for JSON. */
const sparkplugOf = (args: SubArguments, topics: ReadonlyArray<string>, warn: Warn): SparkplugPrinting | undefined => {
  if (args.has("sparkplug")) return new SparkplugPrinting(topics, warn)
  return process.stdout.isTTY && !args.has("format") ? new SparkplugPrinting([], warn) : undefined
}

const replayOf = (args: SubArguments, topics: ReadonlyArray<string>, warn: Warn): Replay | undefined => {
  if (!args.has("since") && !args.has("until")) return undefined
  const other = (["retainedOnly", "removeRetained"] as const).find((name) => args.has(name))
  if (other !== undefined) throw new UsageError(`${args.nameOf(other)} does not work with --since or --until`)
  return new Replay(topics, args.text("since") ?? "earliest", args.text("until"), warn)
}

export const subRequest = (args: SubArguments, warn: Warn) => {
  const url = urlOf(args.text("url"))
  const topics = filters(args, "topic", url === undefined ? [] : [url.topic])
  const unsubscribe = filters(args, "unsubscribe")
  if (topics.length + unsubscribe.length === 0) {
    throw new UsageError("say what to subscribe to: -t TOPIC, or -t '#' for all")
  }
  if (args.has("noRetained") && args.has("retainedOnly")) {
    throw new UsageError("-R and --retained-only exclude each other")
  }
  const count = args.integer("count", 1, Number.MAX_SAFE_INTEGER)
  const properties = propertiesOf(args.groups("property"))
  const replay = replayOf(args, topics, warn)
  const broker = brokerOf(args, warn, url)
  const session = sessionOf(args, properties, {
    // The broker should not send more messages than the user has asked for.
    receiveMaximum: count !== undefined && count < 20 ? count : undefined,
    // Only MQTT 5 gives the time of a kept message.
    defaultVersion: replay === undefined ? undefined : "5"
  })
  // Births need the times of MQTT 5, and a session that has no messages of its own yet.
  const readsBirths = replay !== undefined && args.has("sparkplug") && session.version === 5 && session.cleanStart
  return {
    broker,
    session,
    properties,
    topics: replay?.topicFilters ?? topics,
    replay,
    keptBirths: readsBirths ? new KeptBirths(topics) : undefined,
    unsubscribe,
    qos: args.qos("qos"),
    subscriptionOptions: (args.has("noRetained") ? SubscriptionOption.NoRetained : 0) |
      (args.has("retainAsPublished") ? SubscriptionOption.RetainAsPublished : 0),
    filterOut: filters(args, "filterOut"),
    format: formatOf(args),
    sparkplug: sparkplugOf(args, topics, warn),
    count,
    timeoutSeconds: args.integer("timeout", 1, 2_000_000),
    share: (args.decimal("randomFilter", 0.1, 100) ?? 100) / 100,
    exitAfterSubscribe: args.has("exitAfterSubscribe") || topics.length === 0,
    noRetained: args.has("noRetained"),
    retainedOnly: args.has("retainedOnly"),
    removeRetained: args.has("removeRetained"),
    debug: args.has("debug")
  }
}

export type SubRequest = ReturnType<typeof subRequest>
