// Adds the certificates to the page of listeners, and tells the pages that explain how to connect which CA to trust.
import { listenersAdditions, serverIdentity } from "../../../dashboard/slots.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import type { Certificates } from "../api.ts"

listenersAdditions.add(async () => (await import("./listenersAddition.tsx")).listenersAddition)

serverIdentity.add(() => {
  const { acme_listeners, authority, hosts } = useLive<Certificates>("certificates").value ?? {}
  return { authority, hosts, publicListeners: acme_listeners }
})
