// Divides a limit that all callers of the HTTP API have in common, such as the streams or the memory for bodies. A caller
// may take half of what the others have left, so there is always room for the next one. Plain state.
// Invariant: the total stays within the limit, except for a tenth of it that only administrators can add. So they get in
// even if many callers have used the limit up.

/** A caller, or a group of callers that have one share together. */
export interface Holder {
  /** Such as "key backend" or "user ann". */
  readonly name: string
  readonly role: string
}

export class Shares {
  private readonly byName = new Map<string, number>()
  private sum = 0

  get total(): number {
    return this.sum
  }

  /** Returns false if the holder may not have this much more. No share is smaller than `least`. */
  fits({ name, role }: Holder, limit: number, amount = 1, least = 1): boolean {
    const before = this.byName.get(name) ?? 0
    const [held, total] = [before + amount, this.sum + amount]
    const share = Math.max(least, Math.ceil((limit - (this.sum - before)) / 2))
    const reserve = role === "administrator" ? Math.min(limit, Math.max(2 * least, Math.ceil(limit / 10))) : 0
    return (held <= share && total <= limit) || (held <= reserve && total <= limit + reserve)
  }

  /** Returns false, and takes nothing, if the amount does not fit. */
  take(holder: Holder, limit: number, amount = 1, least = 1): boolean {
    if (!this.fits(holder, limit, amount, least)) return false
    const held = (this.byName.get(holder.name) ?? 0) + amount
    if (held > 0) this.byName.set(holder.name, held)
    this.sum += amount
    return true
  }

  giveBack({ name }: Holder, amount = 1): void {
    const left = (this.byName.get(name) ?? 0) - amount
    if (left > 0) this.byName.set(name, left)
    else this.byName.delete(name)
    this.sum -= amount
  }
}
