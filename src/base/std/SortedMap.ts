// A map with texts as keys, which it can list in the order of a database. It sorts only when somebody asks.

/** Compares by UTF-8 bytes, as databases do. JavaScript's own order differs between surrogates and U+E000 or above. */
export const compareText = (one: string, other: string): number => {
  const end = Math.min(one.length, other.length)
  for (let index = 0; index < end; index++) {
    const a = one.charCodeAt(index)
    const b = other.charCodeAt(index)
    if (a !== b) return inUtf8(a) - inUtf8(b)
  }
  return one.length - other.length
}

/** Surrogates are part of code points above all others, so they sort last. */
const inUtf8 = (unit: number): number => unit >= 0xd800 && unit <= 0xdfff ? unit + 0x1_0000 : unit

/** The first index below `length` at which `isReached` holds, or the length. It must hold for all later ones too. */
export const firstIndex = (length: number, isReached: (index: number) => boolean): number => {
  let low = 0
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1
    if (isReached(middle)) high = middle
    else low = middle + 1
  }
  return low
}

/** The same for the items of a list. */
export const firstWhere = <Item>(items: ReadonlyArray<Item>, isReached: (item: Item) => boolean): number =>
  firstIndex(items.length, (index) => {
    const item = items[index]
    return item === undefined || isReached(item)
  })

export class SortedMap<Value> {
  private readonly values = new Map<string, Value>()
  private sorted: ReadonlyArray<string> | undefined

  get size(): number {
    return this.values.size
  }

  get(key: string): Value | undefined {
    return this.values.get(key)
  }

  set(key: string, value: Value): void {
    const { size } = this.values
    if (this.values.set(key, value).size > size) this.sorted = undefined
  }

  delete(key: string): void {
    if (this.values.delete(key)) this.sorted = undefined
  }

  /** Later changes of the map do not change the result. */
  keys(): ReadonlyArray<string> {
    return this.sorted ??= sortedTexts([...this.values.keys()])
  }
}

/** The runtime's own order is much faster, and it is the same if there are no surrogates. */
const sortedTexts = (texts: Array<string>): Array<string> =>
  texts.some((text) => /[\ud800-\udfff]/.test(text)) ? texts.sort(compareText) : texts.sort()
