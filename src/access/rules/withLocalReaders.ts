// Lets the clients that need no login because they are local read `$SYS` under the default access rules. A client that
// has to log in gets nothing for a loopback address, because the clients of a tunnel have one too.
import { checksUserNames, trustsLoopback } from "../../config/anonymousAccess.ts"
import type { Settings } from "../../config/Settings.ts"
import { AddressRange } from "./AddressRange.ts"
import { anyQoS, type Rule, type RuleFile, type Who } from "./Rule.ts"

const onLoopback: Who = {
  _tag: "Or",
  any: ["127.0.0.0/8", "::1"].flatMap((text) => AddressRange.parse(text) ?? [])
    .map((range) => ({ _tag: "Address", range }))
}

export const withLocalReaders = (defaults: RuleFile, settings: Settings): RuleFile => {
  if (!trustsLoopback(settings)) return defaults
  const rule: Rule = {
    effect: "allow",
    who: checksUserNames(settings) ? { _tag: "And", all: [onLoopback, { _tag: "Anonymous" }] } : onLoopback,
    action: "subscribe",
    topics: [{ filter: "$SYS/#", exact: false, placeholders: "none" }],
    qos: anyQoS,
    retain: undefined,
    line: 0
  }
  return { ...defaults, rules: [rule, ...defaults.rules] }
}
