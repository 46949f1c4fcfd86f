// A slot is a place in a page that features fill, so that the page imports none of them.
// Invariant: the fills of a slot do not change after its page is first rendered. So a fill may be a hook.
import type { FunctionComponent } from "preact"

export class Slot<Fill> {
  readonly fills: Array<Fill> = []
  private readonly positions: Array<number> = []

  /** A lower position comes first. Without one, the fill comes last. */
  add(fill: Fill, position = Infinity): void {
    this.fills.splice(this.positions.filter((other) => other <= position).length, 0, fill)
    this.positions.push(position)
  }
}

/** Its fills load with its page, so the first view does without their code. The page passes the slot to `onDemand`. */
export class LazySlot<Fill> {
  fills: ReadonlyArray<Fill> = []
  private readonly loaders: Array<() => Promise<Fill>> = []

  add(load: () => Promise<Fill>): void {
    this.loaders.push(load)
  }

  async load(): Promise<void> {
    this.fills = await Promise.all(this.loaders.map((load) => load()))
  }
}

/** Renders a slot of components. */
export const Fills = ({ of }: { readonly of: Slot<FunctionComponent> }) =>
  of.fills.map((View, index) => <View key={index} />)
