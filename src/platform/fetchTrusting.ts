// Options for `fetch` to trust a CA of the operator, to show a certificate of this broker, and to ignore the
// proxy of the environment (HTTP_PROXY).
// Bun accepts these options with each request. Deno needs a client object that is created once. On Bun the CA
// replaces those of the system; on Deno it is added to those of the runtime. The `fetch` of Node.js takes none of
// these options, so there it is replaced.
import { nodeFetch } from "./nodeFetch.ts"
import { runtime } from "./runtimeName.ts"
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
  /** Call this when no `fetch` uses the options any longer. */
  readonly close: () => void
}

const proxyVariables = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"].flatMap((name) => [name, name.toLowerCase()])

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

/** The client certificate and its key, in PEM. */
export interface OwnCertificate {
  readonly cert: string
  readonly key: string
}

/** Deno checks every certificate of a server. */
export const canSkipVerification = denoOf(globalThis) === undefined

/**
 * If `pem` is undefined, the system's CAs count. Throws if the PEM is invalid. `verify = false` accepts any
 * certificate of the server, if `canSkipVerification`.
 */
export const fetchTrusting = (pem: string | undefined, own?: OwnCertificate, verify = true): Trusting => {
  if (runtime === "node") return nodeFetch({ pem, own, verify })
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
    return { fetch: (url, init) => fetch(url, init), optionsFor, close: () => {} }
  }
  const options = { caCerts: pem === undefined ? systemCas() : [pem], ...own }
  const usual = deno.createHttpClient(options)
  const straight = withoutProxy(deno, () => deno.createHttpClient(options))
  return {
    fetch: (url, init) => fetch(url, init),
    optionsFor: (_, isDirect = false): object => ({ client: isDirect ? straight : usual }),
    close: () => {
      usual.close()
      straight.close()
    }
  }
}
