// A button whose task may take long. It ignores clicks until the task has ended, and reports its error.
import { useState } from "preact/hooks"
import { showError } from "./notices.tsx"

export const TaskButton = ({ run, verb }: { readonly verb: string; readonly run: () => Promise<unknown> }) => {
  const [isRunning, setRunning] = useState(false)
  const start = () => {
    if (isRunning) return
    setRunning(true)
    void run().catch(showError).finally(() => setRunning(false))
  }
  return <button aria-disabled={isRunning} onClick={start}>{verb}</button>
}
