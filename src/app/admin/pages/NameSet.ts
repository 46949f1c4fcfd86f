// Stores names in many small sets. A single Set with ten thousand names would block the event loop for several
// milliseconds each time it grows.
import { fnv1a } from "../../../router/textHash.ts"

const parts = 256

export class NameSet {
  private readonly sets: Array<Set<string> | undefined> = new Array(parts).fill(undefined)

  has(name: string): boolean {
    return this.sets[partOf(name)]?.has(name) === true
  }

  add(name: string): void {
    const part = partOf(name)
    const set = this.sets[part] ??= new Set()
    set.add(name)
  }

  delete(name: string): void {
    this.sets[partOf(name)]?.delete(name)
  }
}

const partOf = (name: string): number => {
  const hash = fnv1a(name)
  return (hash ^ (hash >>> 16)) & (parts - 1)
}
