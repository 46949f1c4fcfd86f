// Adds the standard functions that the broker uses and Node.js 20 lacks. Each module of dist/npm imports this first.
// Invariant: a function that the runtime has stays as it is.
const supply = (owner, name, value) => {
  if (!(name in owner)) Object.defineProperty(owner, name, { value, writable: true, configurable: true })
}

supply(Map, "groupBy", (items, keyOf) => {
  const groups = new Map()
  let index = 0
  for (const item of items) {
    const key = keyOf(item, index++)
    if (groups.has(key)) groups.get(key).push(item)
    else groups.set(key, [item])
  }
  return groups
})

supply(Promise, "withResolvers", function () {
  let resolve, reject
  const promise = new this((onValue, onError) => {
    resolve = onValue
    reject = onError
  })
  return { promise, resolve, reject }
})
