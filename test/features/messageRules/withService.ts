// A web service on loopback for the tests of sinks. It remembers each request.
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"

interface Request {
  readonly url: string | undefined
  readonly headers: IncomingMessage["headers"]
  readonly body: string
}

export const withService = async (
  respond: (request: Request, response: ServerResponse) => void,
  run: (url: string, seen: ReadonlyArray<Request>) => Promise<void>
) => {
  const seen: Array<Request> = []
  const server = createServer((incoming, response) => {
    const chunks: Array<Buffer> = []
    incoming.on("data", (chunk: Buffer) => chunks.push(chunk))
    incoming.on("end", () => {
      const request = { url: incoming.url, headers: incoming.headers, body: Buffer.concat(chunks).toString() }
      seen.push(request)
      respond(request, response)
    })
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  try {
    const address = server.address()
    await run(`http://127.0.0.1:${typeof address === "object" ? address?.port : 0}`, seen)
  } finally {
    server.closeAllConnections()
    server.close()
  }
}
