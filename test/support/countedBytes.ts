// Counts how often a parser reads bytes, so that a test can check that its cost is linear.
// Invariant: reading a byte by its index is one step. A method of Buffer takes one step for each byte of its range.

export class Steps {
  taken = 0

  /** Returns a view that counts reads. Parts that the parser cuts out of it count too. */
  of(bytes: Buffer): Buffer {
    return new Proxy(bytes, {
      get: (target, key) => {
        if (typeof key === "string" && /^\d+$/.test(key)) {
          this.taken++
          return target[Number(key)]
        }
        const value: unknown = Reflect.get(target, key, target)
        if (typeof value !== "function") return value
        return this.counted(target, String(key), (...given) => Reflect.apply(value, target, given))
      },
      set: (target, key, value) => Reflect.set(target, key, value, target)
    })
  }

  private counted(target: Buffer, name: string, method: (...given: ReadonlyArray<unknown>) => unknown) {
    return (...given: ReadonlyArray<unknown>): unknown => {
      const result = method(...given)
      if (name === "subarray" && Buffer.isBuffer(result)) return this.of(result)
      if (name === "indexOf") this.taken += (result === -1 ? target.length : Number(result)) - Number(given[1] ?? 0) + 1
      else if (name === "toString") this.taken += Number(given[2] ?? target.length) - Number(given[1] ?? 0)
      else this.taken += name.startsWith("read") ? 1 : target.length
      return result
    }
  }
}

/** Fails if twice the input takes more than 2.2 times the steps. `steps` returns the cost for a given size. */
export const growsNoFaster = (size: number, steps: (size: number) => number): void => {
  const [once, twice] = [steps(size), steps(2 * size)]
  if (once < size) throw new Error(`${once} steps for an input of ${size}: they are not counted`)
  if (twice > 2.2 * once) throw new Error(`an input of ${size} costs ${once} steps, one of ${2 * size} costs ${twice}`)
}
