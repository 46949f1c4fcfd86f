// The `fetch` of sinks, back ends, key sets and telemetry. It can apply the address guard, trust a CA of the operator,
// show a certificate of this broker, and ignore the proxy of the environment (HTTP_PROXY).
// Bun accepts options with each request. Deno needs a client object that is created once. On Bun the CA replaces those
// of the system; on Deno it is added to those of the runtime. The `fetch` of Node.js takes no such options.
import * as http from "node:http"
import * as https from "node:https"
import { pemBlocks } from "../pem.ts"
import { runtime } from "../runtimeName.ts"
import { destinationOf, type DialLimits, DialRefused, type Limited, limitedTo } from "./addressGuard.ts"
import { systemCas } from "./systemCas.ts"

interface DenoClient {
  readonly close: () => void
}

interface DenoHttp {
  readonly createHttpClient: (
    options: { readonly caCerts?: ReadonlyArray<string>; readonly cert?: string; readonly key?: string }
  ) => DenoClient
  readonly env: {
    readonly get: (name: string) => string | undefined
    readonly set: (name: string, value: string) => void
    readonly delete: (name: string) => void
  }
}

const denoOf = (world: object): DenoHttp | undefined =>
  "Deno" in world && typeof world.Deno === "object" && world.Deno !== null && "createHttpClient" in world.Deno
    ? world.Deno as DenoHttp // Deno's types are not loaded here.
    : undefined

export interface Trusting {
  readonly fetch: (url: string | URL, init?: RequestInit) => Promise<Response>
  /** Options for a `fetch` of this address. `isDirect` keeps it from using a proxy. */
  readonly optionsFor: (url: string, isDirect?: boolean) => RequestInit
  /**
   * Later requests use none of the connections that are idle now. Call this if one has not responded. `environment` is
   * that of the process, which may name a proxy.
   */
  readonly dropKept: (environment: Readonly<Record<string, string | undefined>>) => void
  /** Call this when no `fetch` uses the options any longer. */
  readonly close: () => void
}

const proxyVariables = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"].flatMap((name) => [name, name.toLowerCase()])

/** Bun closes an idle connection after five minutes. */
const bunKeepsMillis = 6 * 60_000

/** Deno reads the proxy variables when a client is created, and has no option to ignore them. */
const withoutProxy = <A>({ env }: DenoHttp, make: () => A): A => {
  const before = proxyVariables.map((name) => [name, env.get(name)] as const)
  for (const name of proxyVariables) env.delete(name)
  try {
    return make()
  } finally {
    for (const [name, value] of before) if (value !== undefined) env.set(name, value)
  }
}

interface Trust {
  /** Undefined only if the address is the operator's own. */
  readonly dialLimits: DialLimits | undefined
  /** PEM. Undefined stands for the CAs of the system. */
  readonly ca?: string | undefined
  /** The client certificate and its key, in PEM. */
  readonly own?: { readonly cert: string; readonly key: string } | undefined
  /** False accepts any certificate of the server, if `canSkipVerification`. */
  readonly verify?: boolean
}

/** Deno checks every certificate of a server. */
export const canSkipVerification = denoOf(globalThis) === undefined

/** Throws if a PEM text is invalid. */
export const fetchTrusting = (trust: Trust): Trusting => {
  const { ca: pem, dialLimits, own, verify = true } = trust
  // The runtime's own `fetch` resolves the name where the guard cannot check the result.
  if (dialLimits !== undefined || runtime === "node") return nodeFetch(trust)
  const deno = denoOf(globalThis)
  if (deno === undefined) {
    let tls: object | undefined
    const optionsFor = (url: string, isDirect = false): object => ({
      // Bun copies the CAs for each request, so a request without TLS does not get them.
      ...(/^https:/i.test(url)
        ? { tls: tls ??= { ca: pem ?? systemCas().join("\n"), ...own, rejectUnauthorized: verify } }
        : {}),
      ...(isDirect ? { proxy: false } : {})
    })
    // Bun has one pool for the process, and cannot empty it. So an own pool stands in until that one has expired.
    let ownPool: Trusting | undefined
    let avoidsUntil = 0
    let hasProxy = false
    return {
      fetch: (url, init) => {
        if (performance.now() >= avoidsUntil) return fetch(url, init)
        if (hasProxy && !("proxy" in (init ?? {}))) return fetch(url, { ...init, keepalive: false })
        return (ownPool ??= nodeFetch(trust)).fetch(url, init)
      },
      optionsFor,
      dropKept: (environment) => {
        hasProxy = proxyVariables.some((name) => environment[name])
        avoidsUntil = performance.now() + bunKeepsMillis
        ownPool?.dropKept(environment)
      },
      close: () => ownPool?.close()
    }
  }
  const options = { caCerts: pem === undefined ? systemCas() : [pem], ...own }
  const makeClients = () => ({
    usual: deno.createHttpClient(options),
    straight: withoutProxy(deno, () => deno.createHttpClient(options))
  })
  let clients = makeClients()
  // Requests that have begun go on.
  const close = () => Object.values(clients).forEach((client) => client.close())
  return {
    fetch: (url, init) => fetch(url, init),
    optionsFor: (_, isDirect = false): object => ({ client: isDirect ? clients.straight : clients.usual }),
    dropKept: () => {
      close()
      clients = makeClients()
    },
    close
  }
}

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

/** Returns the options for the connection of a request. Throws if the guard refuses it. */
const guarded = (limits: DialLimits, url: URL): Limited => {
  const destination = destinationOf(url.href)
  const limited = destination === undefined ? new DialRefused("no address") : limitedTo(limits, destination)
  if (limited instanceof DialRefused) throw limited
  return limited
}

/** A `fetch` on node:http and node:https. It follows no redirect and uses no proxy, which would choose the address. */
const nodeFetch = ({ ca: pem, dialLimits, own, verify = true }: Trust): Trusting => {
  const ca = pem === undefined ? undefined : [...pemBlocks(pem, "CERTIFICATE")]
  if (ca?.length === 0) throw new Error("no certificate")
  const kept = { keepAlive: true, timeout: idleMillis }
  const plain = new http.Agent(kept)
  let secure: https.Agent | undefined
  const secureAgent = () =>
    secure ??= new https.Agent({ ...kept, ca: ca ?? systemCas(), ...own, rejectUnauthorized: verify })
  const send = async (address: string | URL, { body, headers, method = "GET", signal }: RequestInit = {}) => {
    const url = new URL(address)
    const limited = dialLimits === undefined ? {} : guarded(dialLimits, url)
    const content = Buffer.from(await new Response(body).arrayBuffer())
    const options = {
      ...limited,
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
    dropKept: () => {
      const idle = [plain, secure].flatMap((agent) => Object.values(agent?.freeSockets ?? {}).flat())
      for (const socket of idle) socket?.destroy()
    },
    close: () => {
      plain.destroy()
      secure?.destroy()
    }
  }
}
