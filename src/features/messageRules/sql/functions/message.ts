// The functions of message rules that read the message, its topic and its publisher, and that make ids.
import { randomUUID } from "node:crypto"
import { matches, validateTopicFilter } from "../../../../mqtt/Topic.ts"
import { partSteps } from "../Budget.ts"
import type { Scope } from "../Scope.ts"
import { partOf } from "../Value.ts"
import { dottedPath, valueBy } from "./collections.ts"
import { define, type Functions, lookup, type MaybeValue, optional, volatile } from "./define.ts"
import { splitAt } from "./occurrences.ts"
import { position, text } from "./parameters.ts"

const fieldOf = (scope: Scope, name: string): MaybeValue => scope.get(name) ?? undefined

const field = (name: string) => define([], (_, scope) => fieldOf(scope, name), lookup)

const levelsOf = (topic: MaybeValue, { budget }: Scope): ReadonlyArray<string> | undefined =>
  typeof topic === "string" ? splitAt(topic, "/", "all", budget) : undefined

export const messageFunctions: Functions = {
  clientid: field("clientid"),
  username: field("username"),
  clientip: field("peerhost"),
  peerhost: field("peerhost"),
  msgid: field("id"),
  qos: field("qos"),
  flags: field("flags"),
  flag: define([dottedPath], ([path], scope) => valueBy(path, fieldOf(scope, "flags"), scope), lookup),
  payload: define(
    [optional(dottedPath, [])],
    ([path], scope) => valueBy(path, fieldOf(scope, "payload"), scope),
    lookup
  ),
  topic: define([optional(position, null)], ([level], scope) => {
    const topic = fieldOf(scope, "topic")
    return level === null ? topic : partOf(levelsOf(topic, scope) ?? [], level)
  }),
  levels: define([optional(text, null)], ([topic], scope) => levelsOf(topic ?? fieldOf(scope, "topic"), scope)),
  topic_match: define([text, text], ([topic, filter], { budget }) => {
    budget.spend((topic.length + filter.length) * partSteps / 2)
    return matches(filter, topic)
  }, {
    warning: ([, filter]) =>
      typeof filter === "string" && !validateTopicFilter(filter) ? `'${filter}' is not a topic filter` : undefined
  }),
  uuid_v4: define([], () => randomUUID(), volatile),
  uuid_v4_no_hyphen: define([], () => randomUUID().replaceAll("-", ""), volatile)
}
