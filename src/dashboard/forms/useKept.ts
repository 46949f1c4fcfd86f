// A state of a form that outlasts the end of the login, so the same user goes on where the login form came between.
// Entries may be passwords, so they stay only in the memory of this page.
import { useLayoutEffect, useRef, useState } from "preact/hooks"
import { login } from "../state/api.ts"

const kept = new Map<string, unknown>()

/** `name` is unique within the form. */
export const useKept = <A>(name: string, initial: A) => {
  const [key] = useState(() => JSON.stringify([login.value?.name, location.hash, name]))
  const state = useState(() => kept.has(key) ? kept.get(key) as A : initial)
  const latest = useRef(initial)
  latest.current = state[0]
  useLayoutEffect(() => {
    kept.delete(key)
    return () => {
      if (login.value === null) kept.set(key, latest.current)
    }
  }, [])
  return state
}
