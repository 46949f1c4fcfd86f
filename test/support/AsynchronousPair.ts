// A primary of PostgreSQL and an asynchronous standby behind one address. A failover loses all commits since `lag`.
import { PostgresServer } from "./PostgresServer.ts"
import { Relay } from "./Relay.ts"

export class AsynchronousPair {
  primary = PostgresServer.start()
  private standby: PostgresServer | undefined
  private readonly relay: Relay

  private constructor(relay: Relay) {
    this.relay = relay
    relay.target = this.primary.socket
  }

  static async start(): Promise<AsynchronousPair> {
    return new AsynchronousPair(await Relay.start())
  }

  get url(): string {
    return `postgres://emqttd@${this.relay.host}/postgres`
  }

  /** Leads to the server that `failOver` makes the primary. */
  get standbyUrl(): string {
    return this.standby?.url("emqttd") ?? ""
  }

  /** The standby has all commits up to now, and gets no later one. */
  lag(): void {
    this.standby = this.primary.startStandby()
    this.standby.query("SELECT pg_promote()")
  }

  failOver(): void {
    if (this.standby === undefined) throw new Error("there is no standby")
    this.primary.stop()
    this.primary = this.standby
    this.standby = undefined
    this.relay.target = this.primary.socket
  }

  stop(): void {
    this.relay.close()
    this.primary.stop()
    this.standby?.stop()
  }
}
