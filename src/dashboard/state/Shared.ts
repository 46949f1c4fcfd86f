// A value that several components show. They render again when it changes.
import { useLayoutEffect, useState } from "preact/hooks"

export class Shared<A> {
  value: A
  readonly listeners = new Set<() => void>()

  constructor(value: A) {
    this.value = value
  }

  set(value: A): void {
    if (value === this.value) return
    this.value = value
    for (const listener of this.listeners) listener()
  }
}

export const useShared = <A>(shared: Shared<A>): A => {
  const [, render] = useState({})
  useLayoutEffect(() => {
    const listener = () => render({})
    shared.listeners.add(listener)
    return () => void shared.listeners.delete(listener)
  }, [shared])
  return shared.value
}
