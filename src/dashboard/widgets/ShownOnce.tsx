// Shows a secret that the broker does not keep. The page asks before it leaves one that the user has not taken.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import { texts } from "../texts.ts"
import { useLeaveQuestion } from "./Dialog.tsx"
import { InView } from "./notices.tsx"

/** `children` gets the function to call when the user has copied or downloaded the secret. */
export const ShownOnce = ({ children }: { readonly children: (taken: () => void) => ComponentChildren }) => {
  const [isTaken, setTaken] = useState(false)
  useLeaveQuestion(isTaken ? undefined : texts.page.leaveSecret)
  return <InView class="note good once">{children(() => setTaken(true))}</InView>
}
