// Sends the requests of the page, and knows who is logged in. All addresses are relative, so the page works below any
// path.
import { tryOr } from "../../base/std/errors.ts"
import { millisAtMinimumRate } from "../../base/std/progress.ts"
import type { KeyError, Refused } from "../../manage/errors.ts"
import type { Login } from "../../manage/web/dashboard/login.ts"
import { toBase64 } from "../format/payload.ts"
import { loginTexts } from "../frame/texts.ts"
import { texts } from "../texts.ts"
import { Shared } from "./Shared.ts"

/** Undefined until the broker has responded. Null if nobody is logged in. */
export const login = new Shared<Login | null | undefined>(undefined)

/** Says why the person whom a proxy names is not logged in. */
export const proxyRefusal = new Shared("")

/** The proxy decides when such a login ends, and it needs no CSRF token. */
export const isLoginByProxy = (found = login.value): boolean => found?.name.startsWith("proxy ") === true

/**
 * The CSRF token comes only with the login. Tabs share it through the storage of their origin, which other ports cannot
 * read. Several brokers can share an origin behind a proxy. web/dashboard/login.ts stores the token of a link.
 */
const tokenKey = `emqttd-token ${new URL(".", location.href).pathname}`
/** Browsers may deny the storage to a page in a frame. Its login then lasts until a reload. */
let unstoredToken: string | undefined

export const keptToken = (): string => unstoredToken ?? tryOr(() => localStorage.getItem(tokenKey), null) ?? "none"

/** Only hides buttons. The broker checks each request itself. */
export const mayChange = (): boolean => login.value?.role === "administrator"

/**
 * Whether the broker opens an endpoint to this login. `path` is below /api/v1/. The operator has all of them.
 * The page leaves out what needs a closed one.
 */
export const isOpen = (path: string, method = "GET"): boolean =>
  login.value?.endpoints?.some((endpoint) => fits(endpoint, method, path)) ?? true

const fits = (endpoint: string, method: string, path: string): boolean => {
  const wanted = `${method} /api/v1/${path.split("?")[0]}`.split("/")
  const parts = endpoint.split("/")
  return parts.length === wanted.length && parts.every((part, at) => part.startsWith(":") || part === wanted[at])
}

/** Undefined if the endpoint declares no time. An upload, for example, takes as long as the network needs. */
export const waitSeconds = (method: string, path: string): number | undefined =>
  Object.entries(login.value?.waits ?? {}).find(([endpoint]) => fits(endpoint, method, path))?.[1]

/** Whether this login may send a request that changes something. */
export const mayUse = (method: string, path: string): boolean => mayChange() && isOpen(path, method)

export const messageOf = (error: unknown): string =>
  typeof error === "object" && error !== null && "message" in error ? String(error.message) : String(error)

type RefusalBody = Partial<Pick<Refused, "code" | "faults" | "message">>

/** A response of the broker that is no success. */
export class RequestRefused extends Error {
  readonly status: number
  readonly body: unknown
  readonly code: Refused["code"]
  /** The refusal of a change of settings names their keys. */
  readonly faults: ReadonlyArray<KeyError>

  constructor(status: number, body: RefusalBody) {
    super(body.message ?? texts.page.status(status))
    this.status = status
    this.body = body
    this.code = body.code
    this.faults = body.faults ?? []
  }
}

interface Options {
  readonly body?: unknown
  readonly signal?: AbortSignal | null
  readonly headers?: Readonly<Record<string, string>>
  /** The message for the status 401. */
  readonly wrong?: string
  /** The message if no response of the broker arrives. */
  readonly lost?: string | undefined
}

/** Fails with a message for people, unless the status means success. */
export const request = async (method: string, path: string, options: Options = {}): Promise<Response> => {
  const { body, headers, lost = texts.page.unreachable, signal = null, wrong = texts.login.wrong } = options
  const response = await fetch(path, {
    method,
    signal,
    cache: "no-store",
    headers: { "emqttd-token": keptToken(), "content-type": "application/json", ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) })
  }).catch(() => Promise.reject(new Error(lost)))
  if (response.ok) return response
  // A proxy has stopped waiting for the broker.
  if (response.status === 504) throw new Error(lost)
  if (response.status === 401) {
    const { _tag, message } = await response.json().catch(() => ({}))
    if (_tag === "ProxyLoginRefused") proxyRefusal.set(message)
    login.set(null)
    throw new Error(wrong)
  }
  // A login in another tab replaces the cookie, and with it the token.
  if (response.status === 403 && method !== "GET" && login.value) await loadLogin()
  throw new RequestRefused(response.status, await response.json().catch(() => ({})))
}

export const ask = async <A>(path: string): Promise<A> => (await request("GET", `api/v1/${path}`)).json()

/** Sends any request but GET to an endpoint, and waits as long as that declares. */
export const submit = (method: string, path: string, body: unknown, lost?: string): Promise<Response> => {
  const seconds = waitSeconds(method, path)
  const uploadMillis = millisAtMinimumRate(JSON.stringify(body)?.length ?? 0)
  const signal = seconds === undefined ? null : AbortSignal.timeout(seconds * 1000 + uploadMillis)
  return request(method, withQuery("dashboard/change", { path }), { body, lost, signal })
}

/** Sends a request that has a body but changes nothing, such as a test. */
export const send = async <A>(method: string, path: string, body: object): Promise<A> =>
  (await submit(method, path, body)).json()

export const withQuery = (path: string, query: Readonly<Record<string, string | number | undefined>>): string => {
  const pairs = Object.entries(query).flatMap(([name, value]) => value === undefined ? [] : [[name, String(value)]])
  return `${path}?${new URLSearchParams(pairs)}`
}

/** In a path, "", "." and ".." would lead to another endpoint. */
export const fitsInPath = (name: string): boolean => !/^\.{0,2}$/.test(name)

export const inPath = (name: string): string => {
  if (!fitsInPath(name)) throw new Error(texts.page.noPath)
  return encodeURIComponent(name)
}

/** The path that deletes a user or a key. A name that does not fit into a path goes into the query. */
export const removalPath = (list: "users" | "keys", name: string, query: { readonly kick?: string } = {}): string =>
  fitsInPath(name) ? withQuery(`${list}/${inPath(name)}`, query) : withQuery(list, { ...query, name })

/** A cookie without its token is no login for the page. */
export const loadLogin = async (): Promise<void> => {
  const token = keptToken()
  const found: Login | null = await request("GET", "dashboard/login").then((response) => response.json())
    .catch(() => login.value ?? null)
  if (token !== keptToken()) return loadLogin()
  login.set(found?.token || isLoginByProxy(found) ? found : null)
}

export const logIn = async (options: Options, path = "login"): Promise<void> => {
  const token = (await request("POST", path, options)).headers.get("emqttd-token") ?? ""
  unstoredToken = tryOr(() => void localStorage.setItem(tokenKey, token), token)
  await loadLogin()
  if (login.value === null) throw new Error(texts.login.noCookie)
}

export const logInWithKey = (name: string, secret: string): Promise<void> => {
  const credentials = toBase64(new TextEncoder().encode(`${name.trim()}:${secret.trim()}`))
  return logIn({ headers: { authorization: `Basic ${credentials}` } })
}

export const logInWithPassword = (name: string, password: string): Promise<void> =>
  logIn({ body: { name: name.trim(), password }, wrong: loginTexts.wrong })

export const logOut = async (): Promise<void> => {
  const atProvider = (await request("POST", "logout")).headers.get("location")
  login.set(null)
  // An open form would ask before the page is left, so the caller discards it first.
  if (atProvider !== null) setTimeout(() => location.assign(atProvider))
}
