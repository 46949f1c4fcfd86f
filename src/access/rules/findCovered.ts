// Finds the built-in access rules that can never decide, because earlier rules match all their cases (shadowing).
// Invariant: a rule that can decide is never named, whatever `deny_covers` is. If in doubt, a rule is not named.
import type { Steps } from "../../base/otp/inSlices.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { covers } from "../../mqtt/topicRelations.ts"
import type { AddressRange } from "./AddressRange.ts"
import { packetsOf, type Rule, type TopicSpec, type Who } from "./Rule.ts"
import type { KeptRule } from "./RuleDatabase.ts"

/** A rule is compared with this many topics of the rules for its user, for its client id, and for others. */
const maxCompared = 1_000
/** A rule with a longer list of names or addresses is not compared with later ones. */
const maxNames = 20

interface Earlier {
  readonly number: number
  readonly rule: Rule
  readonly topic: TopicSpec | undefined
}

const partsOf = (who: Who): ReadonlyArray<Who> => who._tag === "And" ? who.all : [who]
const choicesOf = (who: Who): ReadonlyArray<Who> => who._tag === "Or" ? who.any : [who]

/** The one user and the one client id that a rule is about. */
const namesOf = ({ who }: Rule): ReadonlyArray<string> =>
  partsOf(who).flatMap((one) => one._tag === "User" ? `u${one.name}` : one._tag === "Client" ? `c${one.clientId}` : [])

/** Returns the numbers of the covering rules by the number of each covered rule. The first `skip` are not checked. */
export function* findCovered(rules: ReadonlyArray<KeptRule>, skip = 0): Steps<Map<number, ReadonlyArray<number>>> {
  const covered = new Map<number, ReadonlyArray<number>>()
  const byName = new Map<string, Array<Earlier>>()
  for (const [index, { number, rule }] of rules.entries()) {
    const names = namesOf(rule)
    const topics = rule.topics ?? [undefined]
    // A binding rule decides at any position.
    if (index >= skip && !rule.isBinding) {
      const by = yield* coveringRules(rule, topics, [...names, ""].map((name) => byName.get(name) ?? []))
      if (by.length > 0) covered.set(number, by)
    }
    yield
    if (partsOf(rule.who).some((one) => choicesOf(one).length > maxNames)) continue
    const earlier = getOrInsert(byName, names[0] ?? "", () => [])
    for (const topic of topics.slice(0, maxCompared - earlier.length)) earlier.push({ number, rule, topic })
  }
  return covered
}

/** Returns nothing unless each topic, for each action, has an earlier rule. */
function* coveringRules(
  rule: Rule,
  topics: ReadonlyArray<TopicSpec | undefined>,
  lists: ReadonlyArray<ReadonlyArray<Earlier>>
): Steps<ReadonlyArray<number>> {
  const found = new Set<number>()
  for (const action of rule.action === "pubsub" ? ["publish", "subscribe"] as const : [rule.action]) {
    const later = { ...rule, action }
    const packets = packetsOf(later)
    for (const topic of topics) {
      const isCovering = (one: Earlier): boolean =>
        (packets & ~packetsOf(one.rule)) === 0 && coversTopic(one, later, topic) && includes(one.rule.who, rule.who)
      const one = lists.reduce<Earlier | undefined>((first, list) => first ?? list.find(isCovering), undefined)
      if (one === undefined) return []
      found.add(one.number)
      yield
    }
  }
  return [...found]
}

const coversTopic = ({ rule, topic: wide }: Earlier, later: Rule, narrow: TopicSpec | undefined): boolean => {
  if (wide === undefined) return true
  if (narrow === undefined || wide.levels !== undefined || narrow.levels !== undefined) return false
  const isDenialAfterAllow = rule.effect === "allow" && later.effect === "deny"
  // A denial also matches wider filters: after `allow a/#`, `deny a/b` still decides about a subscription to "#".
  if (isDenialAfterAllow && later.action === "subscribe" && (wide.exact || wide.filter !== "#")) return false
  if (wide.exact || narrow.exact) return wide.exact === narrow.exact && wide.filter === narrow.filter
  // A name may begin with "$". Then a denial matches, but no wildcard and no rule that allows.
  const mayBeHidden = later.effect === "deny" && /^%[uc]/.test(narrow.filter)
  if (mayBeHidden && (isDenialAfterAllow || !wide.filter.startsWith("%"))) return false
  return covers(wide.filter, narrow.filter)
}

/** Says whether each client that meets `narrow` also meets `wide`. */
const includes = (wide: Who, narrow: Who): boolean =>
  partsOf(wide).every((needed) =>
    needed._tag === "All" ||
    partsOf(narrow).some((given) =>
      choicesOf(given).every((one) => choicesOf(needed).some((other) => includesOne(other, one)))
    )
  )

/** Regular expressions and claims are not compared. */
const includesOne = (wide: Who, narrow: Who): boolean => {
  switch (wide._tag) {
    case "User":
    case "Listener":
    case "Tenant":
      return narrow._tag === wide._tag && narrow.name === wide.name
    case "Client":
      return narrow._tag === "Client" && narrow.clientId === wide.clientId
    case "CertificateName":
      return narrow._tag === "CertificateName" && narrow.commonName === wide.commonName
    case "Address":
      return narrow._tag === "Address" && includesRange(wide.range, narrow.range)
    case "Anonymous":
      return narrow._tag === "Anonymous"
    default:
      return false
  }
}

const includesRange = (wide: AddressRange, { bits, bytes }: AddressRange): boolean =>
  wide.bytes.length === bytes.length && wide.bits <= bits &&
  wide.bytes.every((byte, at) => (byte ^ (bytes[at] ?? 0)) >> Math.min(8, Math.max(0, 8 * at + 8 - wide.bits)) === 0)
