// The functions of message rules for lists and maps.
import { sumOf } from "../../../../base/std/collections.ts"
import { type Budget, partSteps } from "../Budget.ts"
import { isNumeric } from "../numbers.ts"
import type { Scope } from "../Scope.ts"
import { areEqual, isList, lengthOf, newMap, partOf, setPart, type Value, type ValueMap } from "../Value.ts"
import { define, type Functions, lookup, type MaybeValue, optional, overloaded, type Parameter } from "./define.ts"
import { anything, count, list, map, position, text } from "./parameters.ts"

/** Unlike `=`, this tells a number from its text. */
const areSame = (a: Value, b: Value, budget: Budget): boolean => {
  budget.spend(4)
  return (typeof a === "string") === (typeof b === "string") && areEqual(a, b, budget)
}

const namesOf = (from: ValueMap, budget: Budget): Array<string> => {
  const names = Object.keys(from)
  budget.spend(names.length * partSteps * 4)
  return names
}

/** EMQX sorts the keys of a map with up to 32 of them, and gives larger maps no order. */
const keysOf = (from: ValueMap, budget: Budget): ReadonlyArray<string> => {
  const names = namesOf(from, budget)
  if (names.length > 32) return names
  budget.spend(sumOf(names, (name) => name.length))
  return names.sort()
}

/** A text along the path is read as JSON. */
export const valueBy = (path: ReadonlyArray<string>, from: MaybeValue, scope: Scope): MaybeValue => {
  let found = from
  for (const name of path) {
    const inner = map.read(found, scope)
    if (inner === undefined) return undefined
    found = partOf(inner, name)
  }
  return found
}

export const dottedPath: Parameter<ReadonlyArray<string>> = {
  wanted: "a key",
  read: (value, scope) => {
    const key = text.read(value)
    scope?.budget.spend((key?.length ?? 0) * partSteps)
    return key?.split(".")
  }
}

const listedPath: Parameter<ReadonlyArray<string>> = {
  wanted: "a key or a list of keys",
  read: (value, scope) => {
    const path = (isList(value) ? value : [value]).map((key) => text.read(key))
    scope?.budget.spend(sumOf(path, (key) => partSteps + (key?.length ?? 0)))
    return path.length > 0 && path.every((key) => key !== undefined) ? path : undefined
  }
}

/** Any other value counts as an empty map. A constant must be a map, though. */
const mapOrEmpty: Parameter<ValueMap> = {
  wanted: map.wanted,
  read: (value, scope) => map.read(value, scope) ?? (scope === undefined ? undefined : newMap())
}

const getting = (path: Parameter<ReadonlyArray<string>>) =>
  define([path, mapOrEmpty, optional(anything, null)], ([names, from, otherwise], scope) => {
    const found = valueBy(names, from, scope)
    return found === undefined ? otherwise ?? undefined : found
  }, lookup)

const putting = (path: Parameter<ReadonlyArray<string>>, target: Parameter<ValueMap>) =>
  define([path, anything, target], ([names, value, into], { budget }) => {
    namesOf(into, budget)
    const copy = newMap(into)
    setPart(copy, names, value, budget)
    return copy
  }, lookup)

const nthOfList = define([position, list], ([at, from]) => partOf(from, at), lookup)
const listThenNth = define([list, position], ([from, at]) => partOf(from, at), lookup)

/** `nth(list, n)` works too. */
const nthFor = ([a, b]: ReadonlyArray<MaybeValue>) => {
  const isSecondPosition = isNumeric(b) || (typeof b === "string" && /^-?\d{1,15}$/.test(b))
  return isList(a) || (isSecondPosition && !isNumeric(a)) ? listThenNth : nthOfList
}

export const collectionFunctions: Functions = {
  nth: {
    ...nthOfList,
    warning: (literals) => nthFor(literals).warning?.(literals),
    call: (values, scope) => nthFor(values).call(values, scope)
  },
  length: define([list], ([from]) => lengthOf(from), lookup),
  first: define([list], ([from]) => partOf(from, 1), lookup),
  last: define([list], ([from]) => partOf(from, -1), lookup),
  sublist: overloaded(
    define([count(0), list], ([length, from]) => from.slice(0, length)),
    define([count(1), count(0), list], ([start, length, from]) => from.slice(start - 1, start - 1 + length))
  ),
  contains: define([anything, list], ([item, from], { budget }) => from.some((one) => areSame(one, item, budget))),
  eq: define([anything, anything], ([a, b], { budget }) => areSame(a, b, budget)),
  map_new: define([], () => newMap()),
  map_get: getting(dottedPath),
  mget: getting(listedPath),
  map_put: putting(dottedPath, mapOrEmpty),
  mput: putting(listedPath, map),
  map_size: define([map], ([from], { budget }) => namesOf(from, budget).length),
  map_keys: define([map], ([from], { budget }) => keysOf(from, budget)),
  map_values: define([map], ([from], { budget }) => keysOf(from, budget).map((key) => from[key] ?? null)),
  map_to_entries: define(
    [map],
    ([from], { budget }) => keysOf(from, budget).map((key) => ({ key, value: from[key] ?? null }))
  )
}
