// The whole page: the navigation and the state line, which stay in view, and the open part.
import type { ComponentChildren, FunctionComponent } from "preact"
import { useErrorBoundary, useLayoutEffect } from "preact/hooks"
import type { Login } from "../web/dashboard/login.ts"
import { Access } from "./access/Access.tsx"
import { Bridges } from "./Bridges.tsx"
import { Clients } from "./clients/Clients.tsx"
import { Saved } from "./forms/saveChange.tsx"
import { KeptFrame } from "./frame/KeptFrame.tsx"
import { LoginForm } from "./frame/LoginForm.tsx"
import { Navigation } from "./frame/Navigation.tsx"
import { StateLine } from "./frame/StateLine.tsx"
import { Listeners } from "./listeners/Listeners.tsx"
import { MessageRules } from "./messageRules/MessageRules.tsx"
import { Overview } from "./overview/Overview.tsx"
import { Changes } from "./settings/Changes.tsx"
import { Settings } from "./settings/Settings.tsx"
import { login } from "./state/api.ts"
import { type PartName, route } from "./state/route.ts"
import { useShared } from "./state/Shared.ts"
import { useKey } from "./state/useKey.ts"
import { Streams } from "./Streams.tsx"
import { Cluster } from "./system/Cluster.tsx"
import { Log } from "./system/Log.tsx"
import { Plugins } from "./system/Plugins.tsx"
import { TestClient } from "./testClient/TestClient.tsx"
import { texts } from "./texts.ts"
import { Topics } from "./topics/Topics.tsx"
import { Dialog } from "./widgets/Dialog.tsx"
import { Alert, Toast } from "./widgets/notices.tsx"

const parts: Readonly<Record<PartName, FunctionComponent>> = {
  overview: Overview,
  clients: Clients,
  topics: Topics,
  streams: Streams,
  try: TestClient,
  listeners: Listeners,
  access: Access,
  bridges: Bridges,
  rules: MessageRules,
  plugins: Plugins,
  cluster: Cluster,
  settings: Settings,
  changes: Changes,
  log: Log
}

export const Page = () => {
  const user = useShared(login)
  if (user === undefined) return null
  return user === null ? <LoginForm /> : <KeptFrame user={user} Content={Frame} />
}

const Frame = ({ user }: { readonly user: Login }) => {
  const { part } = useShared(route)
  useKey("/", () => document.querySelector<HTMLElement>("input[type=search]")?.focus())
  useLayoutEffect(() => scrollTo(0, 0), [part])
  const Part = parts[part]
  return (
    <>
      {/* A new state line begins a new stream, so the data is there at once after a new login. */}
      <StateLine key={user.token} />
      <Navigation />
      <main>
        <Saved />
        <Guarded key={part}>
          <Part />
        </Guarded>
        <Dialog />
        <Toast />
      </main>
    </>
  )
}

/** A defect in one part leaves the others usable. */
const Guarded = ({ children }: { readonly children: ComponentChildren }) => {
  const [defect] = useErrorBoundary(reportError)
  return <div class="part">{defect === undefined ? children : <Alert of={texts.page.defect(String(defect))} />}</div>
}
