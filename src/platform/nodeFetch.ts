// A `fetch` on node:http and node:https, for options that the `fetch` of a runtime does not take.
// Invariant: it follows no redirect and uses no proxy.
import * as http from "node:http"
import * as https from "node:https"
import { pemBlocks } from "./pem.ts"
import { systemCas } from "./systemCas.ts"

/** Many servers close an idle connection after 5 s. A request that crosses their close would fail. */
const idleMillis = 4_000

const hasNoBody = (status: number): boolean => status === 204 || status === 205 || status === 304

/** Throws for a status that HTTP does not have. */
const responseOf = (incoming: http.IncomingMessage): Response => {
  const { headers, statusCode: status = 0 } = incoming
  const init = {
    status,
    headers: Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)])
  }
  if (hasNoBody(status)) {
    incoming.resume()
    return new Response(null, init)
  }
  const chunks: AsyncIterator<Uint8Array> = incoming[Symbol.asyncIterator]()
  const body = new ReadableStream<Uint8Array>({
    pull: async (stream) => {
      const next = await chunks.next()
      if (next.done === true) stream.close()
      else stream.enqueue(next.value)
    },
    // The connection of a complete response can take the next request.
    cancel: async () => {
      if (!incoming.complete) return void incoming.destroy()
      while ((await chunks.next()).done !== true);
    }
  })
  return new Response(body, init)
}

export interface NodeFetchOptions {
  /** The CAs to trust. Undefined stands for those of the system. */
  readonly pem: string | undefined
  readonly own: { readonly cert: string; readonly key: string } | undefined
  readonly verify: boolean
  /** Gives more options for the connection of a request, or throws to refuse the request. */
  readonly dialOptions?: (url: URL) => http.RequestOptions
}

/** Throws if the PEM has no certificate. */
export const nodeFetch = ({ dialOptions, own, pem, verify }: NodeFetchOptions) => {
  const ca = pem === undefined ? undefined : [...pemBlocks(pem, "CERTIFICATE")]
  if (ca?.length === 0) throw new Error("no certificate")
  const kept = { keepAlive: true, timeout: idleMillis }
  const plain = new http.Agent(kept)
  let secure: https.Agent | undefined
  const secureAgent = () =>
    secure ??= new https.Agent({ ...kept, ca: ca ?? systemCas(), ...own, rejectUnauthorized: verify })
  const send = async (address: string | URL, { body, headers, method = "GET", signal }: RequestInit = {}) => {
    const url = new URL(address)
    const dialing = dialOptions?.(url)
    const content = Buffer.from(await new Response(body).arrayBuffer())
    const options = {
      ...dialing,
      method,
      headers: { accept: "*/*", "user-agent": "emqttd", ...Object.fromEntries(new Headers(headers)) },
      ...(signal === undefined || signal === null ? {} : { signal })
    }
    const incoming = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const request = url.protocol === "https:"
        ? https.request(url, { ...options, agent: secureAgent() }, resolve)
        : http.request(url, { ...options, agent: plain }, resolve)
      request.on("error", (error) => reject(signal?.aborted === true ? signal.reason : error))
      request.on("close", () => reject(Object.assign(new Error("no response"), { code: "ECONNRESET" })))
      request.end(content)
    })
    try {
      return responseOf(incoming)
    } catch (error) {
      incoming.destroy()
      throw error
    }
  }
  return {
    fetch: send,
    optionsFor: (): RequestInit => ({}),
    close: () => {
      plain.destroy()
      secure?.destroy()
    }
  }
}
