// The class of the task that the run queue runs at this moment, in shared memory. The watchdog reads it from its own
// thread when the event loop hangs.
// Invariant: the name of a class is in the memory before its number is used.

/** The first byte has the number of the running class; 0 = none. The name of class n begins at n * nameBytes. */
const nameBytes = 32
const maxClasses = 255

export class RunningTask {
  readonly memory = new Uint8Array(new SharedArrayBuffer((maxClasses + 1) * nameBytes))
  private readonly numbers = new Map<object, number>()
  private last: object | undefined = undefined

  /** Consecutive tasks mostly have the same class, so this usually costs one comparison. */
  set({ constructor }: object): void {
    if (constructor === this.last) return
    this.last = constructor
    this.memory[0] = this.numbers.get(constructor) ?? this.add(constructor)
  }

  clear(): void {
    this.last = undefined
    this.memory[0] = 0
  }

  private add(constructor: { readonly name: string }): number {
    if (this.numbers.size === maxClasses) return 0
    const number = this.numbers.size + 1
    this.numbers.set(constructor, number)
    this.memory.set(new TextEncoder().encode(constructor.name).subarray(0, nameBytes), number * nameBytes)
    return number
  }
}

/** Returns undefined if no task runs. */
export const runningTaskIn = (memory: Uint8Array): string | undefined => {
  const start = Atomics.load(memory, 0) * nameBytes
  if (start === 0) return undefined
  return new TextDecoder().decode(memory.slice(start, start + nameBytes).filter((byte) => byte !== 0))
}
