// Keeps an open form or dialog while the page asks for a new login. The frame is a Preact root of its own. It leaves
// the document without being unmounted, so each field keeps its entry, and no form needs code for this.
// Entries may be passwords. They stay only in the memory of this page, and another user does not get them.
import { type FunctionComponent, render } from "preact"
import { useLayoutEffect, useRef } from "preact/hooks"
import type { Login } from "../../manage/web/dashboard/login.ts"
import { login } from "../state/api.ts"
import { question } from "../widgets/Dialog.tsx"

const frame = Object.assign(document.createElement("div"), { className: "frame" })
let owner: Login | undefined

export const discardFrame = (): void => render(null, frame)

// A dialog cannot open outside the document.
question.listeners.add(() => login.value === null && question.set(undefined))

/** A link names no person, so any administrator may go on after it. */
const mayContinue = ({ name, role, tenant }: Login): boolean =>
  role === owner?.role && tenant === owner.tenant && (name === owner.name || owner.name === "login link")

interface Props {
  readonly user: Login
  readonly Content: FunctionComponent<{ readonly user: Login }>
}

export const KeptFrame = ({ Content, user }: Props) => {
  const place = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    place.current?.append(frame)
    // A dialog that has left the document is not modal any more.
    const dialog = frame.querySelector<HTMLDialogElement>("dialog[open]")
    dialog?.removeAttribute("open")
    dialog?.showModal()
    return () => {
      if (frame.querySelector("form") === null) discardFrame()
    }
  }, [])
  useLayoutEffect(() => {
    if (!mayContinue(user)) discardFrame()
    owner = user
    render(<Content user={user} />, frame)
  }, [user])
  return <div ref={place} />
}
