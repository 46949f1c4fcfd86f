// How fast a number has grown in the last seconds. Pure.

/** How many values are kept. The rate covers the time between the first and the last one. */
const kept = 11

export class Rate {
  private readonly values: Array<{ readonly at: number; readonly total: number }> = []

  /** Called about once a second. The number starts at 0. */
  take(total: number, now: number): void {
    if (this.values.length === 0) this.values.push({ at: now - 1_000, total: 0 })
    this.values.push({ at: now, total })
    if (this.values.length > kept) this.values.shift()
  }

  get perSecond(): number {
    const [first] = this.values
    const last = this.values.at(-1)
    if (first === undefined || last === undefined || last.at <= first.at) return 0
    return Math.max(0, (last.total - first.total) * 1_000 / (last.at - first.at))
  }
}
