// Tells the host program's listeners about alerts and the events of clients. Bridges and message rules are no clients.
// The listeners run after the turn of the broker, in the order of the events. A broker without listeners has
// no observer, so its events cost nothing.
import { withoutPort } from "../base/platform/hostPort.ts"
import { isOfClient, shownId, shownTenant } from "../config/sessionIds.ts"
import { tenantNameOf } from "../config/tenantNames.ts"
import { shown } from "../features/plugins/readOutcome.ts"
import type { AlertRow } from "../metrics/AlertRow.ts"
import type { FollowedClientInfo, Observer, Observers } from "../metrics/Observers.ts"
import type { Calls } from "./Calls.ts"
import type { BrokerEvents, ConnectedClient } from "./LibraryApi.ts"

type EventName = keyof BrokerEvents
type Listener<Name extends EventName> = (event: BrokerEvents[Name]) => unknown

const clientOf = ({ clientId, remoteAddress, tenant, userName }: FollowedClientInfo): ConnectedClient => ({
  clientId,
  ...tenant && { tenant: tenantNameOf(tenant) },
  userName,
  address: withoutPort(remoteAddress)
})

export class ClientListeners implements Observer {
  private readonly observers: Observers
  private readonly calls: Calls
  /** Each call of `on` has an entry of its own, even for the same function. */
  private readonly listeners: { readonly [Name in EventName]: Set<{ readonly listener: Listener<Name> }> } = {
    connected: new Set(),
    disconnected: new Set(),
    subscribed: new Set(),
    unsubscribed: new Set(),
    alert: new Set()
  }

  constructor(observers: Observers, calls: Calls) {
    this.observers = observers
    this.calls = calls
  }

  on<Name extends EventName>(name: Name, listener: Listener<Name>): () => void {
    if (!Object.hasOwn(this.listeners, name)) {
      throw new TypeError(`on: there is no event ${shown(name)}, only ${Object.keys(this.listeners).join(", ")}`)
    }
    if (typeof listener !== "function") throw new TypeError("on: the listener is not a function")
    const entry = { listener }
    this.listeners[name].add(entry)
    this.follow()
    return () => {
      this.listeners[name].delete(entry)
      this.follow()
    }
  }

  connected(client: FollowedClientInfo): void {
    this.emit("connected", clientOf(client))
  }

  disconnected(client: FollowedClientInfo, reason: string): void {
    this.emit("disconnected", { ...clientOf(client), reason })
  }

  subscribed(sessionId: string, topicFilter: string, qos: number): void {
    if (isOfClient(sessionId)) {
      this.emit("subscribed", { clientId: shownId(sessionId), ...shownTenant(sessionId), topicFilter, qos })
    }
  }

  unsubscribed(sessionId: string, topicFilter: string): void {
    if (isOfClient(sessionId)) {
      this.emit("unsubscribed", { clientId: shownId(sessionId), ...shownTenant(sessionId), topicFilter })
    }
  }

  readonly alertChanged = ({ advice, count, ended_at, id, kind, message, severity, started_at, subject }: AlertRow) => {
    const times = { startedAt: started_at, endedAt: ended_at ?? undefined }
    this.emit("alert", { id, kind, subject, severity, message, advice, count, ...times })
  }

  private follow(): void {
    const { alert: _, ...ofClients } = this.listeners
    this.observers.set(this, Object.values(ofClients).some(({ size }) => size > 0) ? this : null)
  }

  private emit<Name extends EventName>(name: Name, event: BrokerEvents[Name]): void {
    const entries = this.listeners[name]
    if (entries.size === 0) return
    queueMicrotask(() => {
      for (const { listener } of [...entries]) this.calls.tell(`a listener of "${name}"`, listener, event)
    })
  }
}
