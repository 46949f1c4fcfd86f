// Bytes that count how often they are looked at, so that a test can hold a parser to a cost that grows with its input and no faster.
// Invariant: each byte that is read by its index or lies in a range that a method of Buffer goes over is one step.

export class Steps {
  taken = 0

  /** A view of the bytes for the parser. Buffers that it cuts out of them count too. */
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
      const answer = method(...given)
      if (name === "subarray" && Buffer.isBuffer(answer)) return this.of(answer)
      if (name === "indexOf") this.taken += (answer === -1 ? target.length : Number(answer)) - Number(given[1] ?? 0) + 1
      else if (name === "toString") this.taken += Number(given[2] ?? target.length) - Number(given[1] ?? 0)
      else this.taken += name.startsWith("read") ? 1 : target.length
      return answer
    }
  }
}

/** Fails unless twice the input costs at most 2.2 times the steps. `steps`: what an input of this size costs. */
export const growsNoFaster = (size: number, steps: (size: number) => number): void => {
  const [once, twice] = [steps(size), steps(2 * size)]
  if (once < size) throw new Error(`${once} steps for an input of ${size}: they are not counted`)
  if (twice > 2.2 * once) throw new Error(`an input of ${size} costs ${once} steps, one of ${2 * size} costs ${twice}`)
}
