// Fetches the messages that wait in a session which the bridge had at a remote broker before its client id, its address
// or `clean_start` changed. It is a further connection, which sends nothing.
//
//   first         it has the remote broker to itself, so that older messages arrive before newer ones
//   beside        the bridge connects too. Both sessions get new messages until the bridge has subscribed
//   unsubscribed  it takes what is left
//
// With the bridge's own client id it only goes first, because each connection could end that of the bridge.
import { BridgeConnection, type ConnectionParts } from "../BridgeConnection.ts"
import type { RemoteSession } from "./StoredHistory.ts"

/** Whether the former session is the one that the bridge connects to. Two addresses may lead to one broker. */
type Rivalry = "none" | "possible" | "certain"

/** Without a message for this time, the bridge may connect. */
const pauseMillis = 1_500
/** A session that always gets new messages never pauses. */
const longestFirstMillis = 60_000
/** The former session is given up if it is out of reach for this long while the bridge is connected. */
const patienceMillis = 3_600_000

let serial = 0

export class FormerSession {
  readonly remote: RemoteSession
  private readonly connection: BridgeConnection
  private readonly id: string
  private readonly rivalry: Rivalry
  private step: "first" | "beside" | "unsubscribed" = "first"
  private messages = 0
  private connectedAt: number | undefined
  private heardAt: number
  /** The last time at which it was connected, or at which the bridge was not. */
  private excusedAt: number

  /** `parts` have the login, and mappings for the incoming topics. */
  constructor(remote: RemoteSession, parts: ConnectionParts, rivalry: Rivalry) {
    const clientId = `${parts.clientId}:former`
    this.remote = remote
    this.rivalry = rivalry
    this.heardAt = this.excusedAt = parts.core.scheduler.now
    this.connection = new BridgeConnection({
      ...parts,
      subscriptions: [],
      expiryMillis: 24 * 3_600_000,
      clientId,
      index: undefined,
      remoteClientId: remote.clientId,
      settings: { ...parts.settings, start: "automatic", cleanStart: false, remoteStatusTopic: "" },
      filters: new Map(),
      formerFilters: () =>
        this.step === "unsubscribed" ? parts.mappings.former[0]?.mappings.remoteFilters.keys() ?? [] : [],
      onState: () => {}
    })
    this.id = `${clientId} (${++serial})`
    parts.supervisor.startChild({ id: this.id, kind: "worker", restart: "permanent", start: this.connection })
    this.connection.allow()
  }

  get goesFirst(): boolean {
    return this.step === "first"
  }

  /** Returns the outcome when it has ended. `main` is the first connection of the bridge. */
  look(now: number, main: BridgeConnection): "fetched" | { readonly failure: string } | undefined {
    const { connection, connection: { isConnected, parts: { mappings, settings } }, rivalry } = this
    if (!isConnected || this.connectedAt === undefined || mappings.formerUses !== this.messages) this.heardAt = now
    this.messages = mappings.formerUses
    if (isConnected) this.connectedAt ??= now
    if (isConnected || !main.isConnected) this.excusedAt = now
    if (connection.wasTakenOver) return { failure: "another client uses that client id" }
    const { failure } = connection.status
    if (now - this.excusedAt > patienceMillis) return { failure }
    if (this.step === "first") {
      const hasFailed = !isConnected && failure !== ""
      const isOver = now - this.heardAt >= pauseMillis || now - (this.connectedAt ?? now) > longestFirstMillis
      if (rivalry === "none" && (hasFailed || isOver)) this.step = "beside"
      else if (isOver) return "fetched"
      else if (hasFailed && rivalry === "possible") return { failure }
    } else if (this.step === "beside") {
      if (!main.isSubscribed) return undefined
      this.step = "unsubscribed"
      this.heardAt = now
      connection.reconnect("the bridge has subscribed with its new client id")
    } else if (connection.isSubscribed && now - this.heardAt >= settings.answerTimeoutMillis) return "fetched"
    return undefined
  }

  end(): void {
    const { connection, connection: { parts: { run, supervisor } } } = this
    connection.bar("stopped", "it has ended")
    run(supervisor.terminateChild(this.id), () => {})
  }
}
