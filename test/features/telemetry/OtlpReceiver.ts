// A collector of OpenTelemetry for tests: keeps the bodies that a broker sends.
import { createServer, type Server, type ServerResponse } from "node:http"

export interface Received {
  readonly path: string
  readonly type: string
  readonly body: Buffer
}

export class OtlpReceiver {
  readonly received: Array<Received> = []
  respond = (response: ServerResponse): unknown =>
    response.writeHead(200, { "content-type": "application/json" }).end("{}")
  readonly #server: Server
  readonly #watchers = new Set<() => void>()

  private constructor() {
    this.#server = createServer((request, response) => {
      const chunks: Array<Buffer> = []
      request.on("data", (chunk: Buffer) => chunks.push(chunk))
      request.on("end", () => {
        const type = request.headers["content-type"] ?? ""
        this.received.push({ path: request.url ?? "", type, body: Buffer.concat(chunks) })
        this.respond(response)
        for (const watch of this.#watchers) watch()
      })
    })
  }

  static async start(): Promise<OtlpReceiver> {
    const receiver = new OtlpReceiver()
    await new Promise<void>((resolve) => receiver.#server.listen(0, "127.0.0.1", resolve))
    return receiver
  }

  get url(): string {
    const address = this.#server.address()
    return `http://127.0.0.1:${typeof address === "object" ? address?.port : 0}`
  }

  /** The first result for something received, as soon as it is there. */
  until<A>(find: (one: Received) => A | undefined): Promise<A> {
    return new Promise((resolve) => {
      const watch = () => {
        for (const one of this.received) {
          const found = find(one)
          if (found === undefined) continue
          this.#watchers.delete(watch)
          return resolve(found)
        }
      }
      this.#watchers.add(watch)
      watch()
    })
  }

  stop(): Promise<void> {
    this.#server.closeAllConnections()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }
}
