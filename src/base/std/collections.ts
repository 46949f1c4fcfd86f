// Sums, orders and maps. Pure.

export const sumOf = <A>(all: Iterable<A>, amount: (one: A) => number): number => {
  let total = 0
  for (const one of all) total += amount(one)
  return total
}

export const sum = (numbers: Iterable<number>): number => sumOf(numbers, (one) => one)

/** A comparator for `sort`. Strings are ordered by their UTF-16 code units, whatever the locale. */
export const ascending = <A extends string | number>(one: A, other: A): number => one < other ? -1 : one > other ? 1 : 0

const isDigitAt = (text: string, at: number): boolean =>
  at >= 0 && at < text.length && (text.charCodeAt(at) ^ 0x30) < 10

const endOfDigits = (text: string, at: number): number => {
  while (isDigitAt(text, at)) at++
  return at
}

/** The natural order of names: "room2" comes before "room10". Of two runs of digits, the shorter one comes first. */
export const naturally = <A extends string | number>(one: A, other: A): number => {
  if (typeof one !== "string" || typeof other !== "string") return ascending(one, other)
  const length = Math.min(one.length, other.length)
  let at = 0
  while (at < length && one.charCodeAt(at) === other.charCodeAt(at)) at++
  const isInNumber = isDigitAt(one, at - 1) || (isDigitAt(one, at) && isDigitAt(other, at))
  return (isInNumber ? endOfDigits(one, at) - endOfDigits(other, at) : 0) ||
    (at < length ? one.charCodeAt(at) - other.charCodeAt(at) : one.length - other.length)
}

export const getOrInsert = <K, V>(map: Map<K, V>, key: K, make: (key: K) => NoInfer<V>): V => {
  let value = map.get(key)
  if (value === undefined) map.set(key, value = make(key))
  return value
}

export const increment = <K>(counts: Map<K, number>, key: K, amount = 1): void => {
  counts.set(key, (counts.get(key) ?? 0) + amount)
}

/** Does one slice of a long iteration. Returns the iterator for the next slice, or null after its end. */
export const forNext = <A>(rest: Iterator<A> | null, count: number, each: (one: A) => void): Iterator<A> | null => {
  for (let left = count; rest !== null && left > 0; left--) {
    const next = rest.next()
    if (next.done === true) return null
    each(next.value)
  }
  return rest
}

/** Deletes the oldest keys until at most `capacity` are left. A table that tenants share needs a `BoundedMap`. */
export const evictOldest = <K>(entries: Map<K, unknown> | Set<K>, capacity: number): void => {
  if (entries.size <= capacity) return
  for (const oldest of entries.keys()) {
    entries.delete(oldest)
    if (entries.size <= capacity) return
  }
}
