// The whole page: state, figures and concerns at the top, and one of the other parts below them.
import type { ComponentChildren, FunctionComponent } from "preact"
import { useErrorBoundary } from "preact/hooks"
import { Access } from "./access/Access.tsx"
import { Clients } from "./clients/Clients.tsx"
import { LoginForm } from "./LoginForm.tsx"
import { Attention } from "./overview/Attention.tsx"
import { Figures } from "./overview/Figures.tsx"
import { FirstStart } from "./overview/FirstStart.tsx"
import { StateLine } from "./overview/StateLine.tsx"
import { login } from "./state/api.ts"
import { go, type PartName, partNames, route } from "./state/route.ts"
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
  if (known === undefined) return null
  if (known === null) return <LoginForm />
  const Part = parts[part]
  return (
    <>
      <StateLine />
      <main>
        <Figures />
        <Attention />
        <FirstStart />
        <nav aria-label={texts.page.parts}>
          {partNames.map((name) => (
            <button key={name} aria-current={name === part && "page"} onClick={() => go(name)}>
              {texts.parts[name]}
            </button>
          ))}
        </nav>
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
  return <div class="part">{defect === undefined ? children : <Fault of={texts.page.defect(String(defect))} />}</div>
}
