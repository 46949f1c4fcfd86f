// The whole page: the navigation and the state line, which stay in view, and the open part.
import type { ComponentChildren, FunctionComponent } from "preact"
import { useErrorBoundary, useLayoutEffect } from "preact/hooks"
import { Access } from "./access/Access.tsx"
import { Clients } from "./clients/Clients.tsx"
import { Navigation } from "./frame/Navigation.tsx"
import { StateLine } from "./frame/StateLine.tsx"
import { Listeners } from "./listeners/Listeners.tsx"
import { LoginForm } from "./LoginForm.tsx"
import { Overview } from "./overview/Overview.tsx"
import { login } from "./state/api.ts"
import { type PartName, route } from "./state/route.ts"
import { useShared } from "./state/Shared.ts"
import { useKey } from "./state/useKey.ts"
import { Bridges } from "./system/Bridges.tsx"
import { Cluster } from "./system/Cluster.tsx"
import { Log } from "./system/Log.tsx"
import { MessageRules } from "./system/MessageRules.tsx"
import { Plugins } from "./system/Plugins.tsx"
import { Settings } from "./system/Settings.tsx"
import { TestClient } from "./testClient/TestClient.tsx"
import { texts } from "./texts.ts"
import { Topics } from "./topics/Topics.tsx"
import { Dialog } from "./widgets/Dialog.tsx"
import { Fault, Toast } from "./widgets/notices.tsx"

const parts: Readonly<Record<PartName, FunctionComponent>> = {
  overview: Overview,
  listeners: Listeners,
  changes: Settings,
  clients: Clients,
  topics: Topics,
  try: TestClient,
  access: Access,
  bridges: Bridges,
  rules: MessageRules,
  streams: Settings,
  plugins: Plugins,
  cluster: Cluster,
  settings: Settings,
  log: Log
}

export const Page = () => {
  const known = useShared(login)
  const { part } = useShared(route)
  useKey("/", () => document.querySelector<HTMLElement>("input[type=search]")?.focus())
  useLayoutEffect(() => scrollTo(0, 0), [part])
  if (known === undefined) return null
  if (known === null) return <LoginForm />
  const Part = parts[part]
  return (
    <div class="frame">
      <StateLine />
      <Navigation />
      <main>
        <Guarded key={part}>
          <Part />
        </Guarded>
        <Dialog />
        <Toast />
      </main>
    </div>
  )
}

/** A defect in one part leaves the others usable. */
const Guarded = ({ children }: { readonly children: ComponentChildren }) => {
  const [defect] = useErrorBoundary(reportError)
  return <div class="part">{defect === undefined ? children : <Fault of={texts.page.defect(String(defect))} />}</div>
}
