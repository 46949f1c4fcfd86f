// Calls a function for a key, unless the user types text or answers a dialog.
import { useLayoutEffect } from "preact/hooks"

export const useKey = (key: string, run: () => void): void =>
  useLayoutEffect(() => {
    const listener = (event: KeyboardEvent) => {
      const isTaken = event.target instanceof Element &&
        event.target.closest("input, textarea, select, dialog") !== null
      if (event.key !== key || event.ctrlKey || event.metaKey || isTaken) return
      event.preventDefault()
      run()
    }
    document.addEventListener("keydown", listener)
    return () => document.removeEventListener("keydown", listener)
  })
