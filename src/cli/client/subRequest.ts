// Turns the options of `emqttd sub` into a checked request.
// Invariant: wrong usage throws a UsageFault here, before there is a connection.
import { SubscriptionOption } from "../../mqtt/encodeClient.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { type Given, UsageFault } from "./Given.ts"
import { givenBroker, givenSession, givenUrl } from "./givenBroker.ts"
import { givenProperties } from "./givenProperties.ts"
import { givenFormat, type MessageFormat, payloadFormat, verboseFormat } from "./messageFormat.ts"
import type { subOptions } from "./options.ts"
import type { Warn } from "./printError.ts"

type SubGiven = Given<keyof typeof subOptions>

const filters = (
  given: SubGiven,
  name: "topic" | "filterOut" | "unsubscribe",
  more: ReadonlyArray<string> = []
): ReadonlyArray<string> => {
  const all = [...more, ...given.all(name)]
  const bad = all.find((filter) => !validateTopicFilter(filter))
  if (bad !== undefined) throw new UsageFault(`${given.nameOf(name)} ${bad}: not a topic filter`)
  return all
}

const formatOf = (given: SubGiven): MessageFormat => {
  const end = given.has("noNewline") ? "" : "\n"
  const format = given.text("format")
  if (format !== undefined) return givenFormat(format, end, given.has("pretty"))
  return given.has("verbose") ? verboseFormat(end) : payloadFormat(end)
}

export const subRequest = (given: SubGiven, warn: Warn) => {
  const url = givenUrl(given.text("url"))
  const topics = filters(given, "topic", url === undefined ? [] : [url.topic])
  const unsubscribe = filters(given, "unsubscribe")
  if (topics.length + unsubscribe.length === 0) {
    throw new UsageFault("say what to subscribe to: -t TOPIC, or -t '#' for all")
  }
  if (given.has("noRetained") && given.has("retainedOnly")) {
    throw new UsageFault("-R and --retained-only exclude each other")
  }
  const count = given.integer("count", 1, Number.MAX_SAFE_INTEGER)
  const properties = givenProperties(given.groups("property"))
  return {
    broker: givenBroker(given, warn, url),
    // The broker should not send more messages than the user has asked for.
    session: givenSession(given, properties, count !== undefined && count < 20 ? count : undefined),
    properties,
    topics,
    unsubscribe,
    qos: given.qos("qos"),
    subscriptionOptions: (given.has("noRetained") ? SubscriptionOption.NoRetained : 0) |
      (given.has("retainAsPublished") ? SubscriptionOption.RetainAsPublished : 0),
    filterOut: filters(given, "filterOut"),
    format: formatOf(given),
    count,
    timeoutSeconds: given.integer("timeout", 1, 2_000_000),
    share: (given.decimal("randomFilter", 0.1, 100) ?? 100) / 100,
    exitAfterSubscribe: given.has("exitAfterSubscribe") || topics.length === 0,
    noRetained: given.has("noRetained"),
    retainedOnly: given.has("retainedOnly"),
    removeRetained: given.has("removeRetained"),
    debug: given.has("debug")
  }
}

export type SubRequest = ReturnType<typeof subRequest>
