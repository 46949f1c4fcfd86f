// Stands between a broker and PostgreSQL, as HAProxy or a network does. It can lead to another server, and lose data.
import { once } from "node:events"
import { connect, createServer, type Socket } from "node:net"
import { join } from "node:path"
import type { PostgresDatabase } from "./PostgresServer.ts"

interface Relayed {
  readonly sockets: readonly [client: Socket, server: Socket]
  loses: "nothing" | "responses" | "everything"
}

export class DatabaseRelay {
  /** New connections go to this server. */
  target: PostgresDatabase
  private readonly relayed: Array<Relayed> = []
  private readonly listener = createServer((client) => this.relay(client))

  private constructor(target: PostgresDatabase) {
    this.target = target
  }

  static async start(target: PostgresDatabase): Promise<DatabaseRelay> {
    const relay = new DatabaseRelay(target)
    await once(relay.listener.listen(0, "127.0.0.1"), "listening")
    return relay
  }

  get host(): string {
    const address = this.listener.address()
    return `127.0.0.1:${typeof address === "object" ? address?.port : 0}`
  }

  url(schema: string): string {
    return `postgres://emqttd@${this.host}/${this.target.name}?schema=${schema}`
  }

  /** The present connections lose this from now on. Neither end learns that the other one has closed. */
  lose(what: Relayed["loses"]): void {
    for (const one of this.relayed) one.loses = what
  }

  close(): void {
    this.listener.close()
    for (const { sockets } of this.relayed) for (const socket of sockets) socket.destroy()
  }

  private relay(client: Socket): void {
    const server = connect(join(this.target.directory, ".s.PGSQL.5432"))
    const one: Relayed = { sockets: [client, server], loses: "nothing" }
    this.relayed.push(one)
    client.on("data", (chunk) => one.loses !== "everything" && server.write(chunk))
    server.on("data", (chunk) => one.loses === "nothing" && client.write(chunk))
    for (const [from, to] of [[client, server], [server, client]] as const) {
      from.on("error", () => {})
      from.on("close", () => one.loses === "nothing" && to.destroy())
    }
  }
}
