// Options for `fetch` to trust an authority of the operator, to show a certificate of this broker, and to ignore the
// proxy of the environment (HTTP_PROXY).
// Bun accepts these options with each request. Deno needs a client object that is created once. On Bun the authority
// replaces those of the system; on Deno it is added to them.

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
  /** Options for every `fetch`. */
  readonly init: RequestInit
  /** Options for a `fetch` that must not use a proxy. */
  readonly direct: RequestInit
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
 * If `pem` is undefined, the system's authorities count. Throws if the PEM is invalid. `verify = false` accepts any
 * certificate of the server, if `canSkipVerification`.
 */
export const fetchTrusting = (pem: string | undefined, own?: OwnCertificate, verify = true): Trusting => {
  const deno = denoOf(globalThis)
  if (deno === undefined) {
    const tls = {
      ...(pem === undefined ? {} : { ca: pem }),
      ...own,
      ...(verify ? {} : { rejectUnauthorized: false })
    }
    const init: object = Object.keys(tls).length === 0 ? {} : { tls }
    const direct: object = { ...init, proxy: false }
    return { init, direct, close: () => {} }
  }
  const options = { ...(pem === undefined ? {} : { caCerts: [pem] }), ...own }
  const usual = pem === undefined && own === undefined ? undefined : deno.createHttpClient(options)
  const straight = withoutProxy(deno, () => deno.createHttpClient(options))
  const init: object = usual === undefined ? {} : { client: usual }
  const direct: object = { client: straight }
  return {
    init,
    direct,
    close: () => {
      usual?.close()
      straight.close()
    }
  }
}
