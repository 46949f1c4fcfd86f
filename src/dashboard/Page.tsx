// The whole page: the navigation and the state line, which stay in view, and the open part.
import type { ComponentChildren } from "preact"
import { useErrorBoundary, useLayoutEffect } from "preact/hooks"
import type { Login } from "../manage/web/dashboard/login.ts"
import { Saved } from "./forms/saveChange.tsx"
import { KeptFrame } from "./frame/KeptFrame.tsx"
import { LoginForm } from "./frame/LoginForm.tsx"
import { Navigation } from "./frame/Navigation.tsx"
import { StateLine } from "./frame/StateLine.tsx"
import { login } from "./state/api.ts"
import { useSignsOfUse } from "./state/inUse.ts"
import { route } from "./state/route.ts"
import { useShared } from "./state/Shared.ts"
import { useKey } from "./state/useKey.ts"
import { texts } from "./texts.ts"
import { Dialog } from "./widgets/Dialog.tsx"
import { Alert, Toast } from "./widgets/notices.tsx"

export const Page = () => {
  const user = useShared(login)
  if (user === undefined) return null
  return user === null ? <LoginForm /> : <KeptFrame user={user} Content={Frame} />
}

const Frame = ({ user }: { readonly user: Login }) => {
  const { part } = useShared(route)
  useSignsOfUse()
  useKey("/", () => document.querySelector<HTMLElement>("input[type=search]")?.focus())
  useLayoutEffect(() => scrollTo(0, 0), [part])
  return (
    <>
      {/* A new state line begins a new stream, so the data is there at once after a new login. */}
      <StateLine key={user.token} />
      <Navigation />
      <main>
        <Saved />
        <Guarded key={part.name}>
          <part.View />
        </Guarded>
        <Dialog />
        <Toast />
      </main>
    </>
  )
}

/** A defect in one part leaves the others usable. */
const Guarded = ({ children }: { readonly children: ComponentChildren }) => {
  // Preact calls this as a method, which reportError does not allow.
  const [defect] = useErrorBoundary((error) => reportError(error))
  return <div class="part">{defect === undefined ? children : <Alert of={texts.page.defect(String(defect))} />}</div>
}
