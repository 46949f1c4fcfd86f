// The request to an HTTP service: URL, method, parameters and headers. It has placeholders for attributes of a client,
// such as %u, %c, %P, %a, %t and %A, as in the original emqttd.
// Invariant: a value stays a value, even if it contains special characters. It cannot break out of its field in a URL,
// form, JSON text or header. It cannot lead to another host or path. A `%` in a value is not a placeholder.
import { HttpClientRequest } from "effect/http"
import { InputError } from "../../std/InputError.ts"

/** All values that a template may use. "" stands for a missing one. */
export interface RequestValues {
  readonly clientId: string
  readonly userName: string
  readonly password: string
  readonly address: string
  readonly listener: string
  readonly certificateName: string
  readonly certificateSubject: string
  readonly topic: string
  /** As in the original emqttd: 1 is subscribe, 2 is publish. */
  readonly access: string
  readonly qos: string
  /** "true" or "false". */
  readonly retain: string
}

const placeholders: ReadonlyMap<string, keyof RequestValues> = new Map<string, keyof RequestValues>([
  ["c", "clientId"],
  ["u", "userName"],
  ["P", "password"],
  ["a", "address"],
  ["l", "listener"],
  ["C", "certificateName"],
  ["d", "certificateSubject"],
  ["t", "topic"],
  ["A", "access"],
  ["q", "qos"],
  ["r", "retain"]
])

/** The placeholders for a client that connects. */
export const placeholdersOfConnect = "cuPalCd"
/** The placeholders for a PUBLISH or SUBSCRIBE. The password is not kept that long. */
export const placeholdersOfAction = "cualCdtAqr"

export interface RequestSettings {
  readonly url: string
  readonly method: "post" | "get" | "json"
  /** As in "clientid=%c,username=%u". */
  readonly params: string
}

type Piece = string | { readonly value: keyof RequestValues }
type Text = ReadonlyArray<Piece>

export class RequestTemplate {
  private readonly method: RequestSettings["method"]
  private readonly origin: string
  private readonly path: Text
  private readonly params: ReadonlyArray<readonly [name: string, Text]>
  private readonly headers: ReadonlyArray<readonly [name: string, Text]>

  private constructor(
    method: RequestSettings["method"],
    origin: string,
    path: Text,
    params: ReadonlyArray<readonly [string, Text]>,
    headers: ReadonlyArray<readonly [string, Text]>
  ) {
    this.method = method
    this.origin = origin
    this.path = path
    this.params = params
    this.headers = headers
  }

  /** Each header is "name: value". An error is one line without secrets. */
  static parse(
    { method, params, url }: RequestSettings,
    headers: ReadonlyArray<string>,
    allowed: string
  ): RequestTemplate | InputError {
    const [, origin, rest = ""] = /^(https?:\/\/[^/?#%@\\\s]+)([/?][^#\\\s]*)?$/i.exec(url) ?? []
    if (origin === undefined || !URL.canParse(origin)) {
      return new InputError("expected http:// or https://, a host without a placeholder or user, and a path")
    }
    if (isStep(rest)) return new InputError("the path contains . or ..")
    const path = parseText(rest, allowed, true)
    if (path instanceof InputError) return path
    const pairs: Array<readonly [string, Text]> = []
    for (const pair of params.split(",").map((one) => one.trim()).filter((one) => one !== "")) {
      const [, name, value = ""] = /^([^=]+)=(.*)$/s.exec(pair) ?? []
      if (name === undefined) {
        return new InputError(`parameter ${pairs.length + 1}: expected parameters as in name=%u,other=%c`)
      }
      const text = parseText(value, allowed, false)
      if (text instanceof InputError) return text
      pairs.push([name.trim(), text])
    }
    const fields: Array<readonly [string, Text]> = []
    for (const [index, header] of headers.entries()) {
      const [, name, value = ""] = /^([!#$%&'*+.^_`|~\w-]+):[ \t]*([\x20-\x7e\t]*)$/.exec(header) ?? []
      if (name === undefined) return new InputError(`header ${index + 1}: expected "name: value"`)
      const text = parseText(value, allowed, false)
      if (text instanceof InputError) return new InputError(`header ${index + 1}: ${text.reason}`)
      fields.push([name, text])
    }
    return new RequestTemplate(method, origin, path, pairs, fields)
  }

  uses(value: keyof RequestValues): boolean {
    const inText = (text: Text) => text.some((piece) => typeof piece !== "string" && piece.value === value)
    return inText(this.path) || this.params.some(([, text]) => inText(text)) ||
      this.headers.some(([, text]) => inText(text))
  }

  /** Returns undefined if a value would be "." or ".." in the path. Escaping cannot make these harmless. */
  fill(values: RequestValues): HttpClientRequest.HttpClientRequest | undefined {
    const path = put(this.path, values, inUrl)
    if (isStep(path)) return undefined
    const url = this.origin + path
    const params = this.params.map(([name, text]) => [name, put(text, values, asItIs)] as const)
    // Values are escaped as in a URL, so none can end its line.
    const headers = this.headers.map(([name, text]) => [name, put(text, values, inUrl)] as const)
    const request = this.method === "get"
      ? HttpClientRequest.setUrlParams(HttpClientRequest.get(url), params)
      : this.method === "post"
      ? HttpClientRequest.bodyUrlParams(HttpClientRequest.post(url), params)
      : HttpClientRequest.bodyJsonUnsafe(HttpClientRequest.post(url), Object.fromEntries(params))
    return HttpClientRequest.setHeaders(request, headers)
  }
}

/** `%%` gives a percent sign. In a URL, `%20` stays as it is. */
const parseText = (text: string, allowed: string, isUrl: boolean): Text | InputError => {
  const pieces: Array<Piece> = []
  let plain = ""
  for (let i = 0; i < text.length; i++) {
    const next = text[i + 1] ?? ""
    if (text[i] !== "%") plain += text[i]
    else if (placeholders.has(next)) {
      const value = placeholders.get(next)
      if (value === undefined || !allowed.includes(next)) return new InputError(`%${next} is not known here`)
      if (plain !== "") pieces.push(plain)
      plain = ""
      pieces.push({ value })
      i++
    } else if (next === "%") {
      plain += "%"
      i++
    } else if (isUrl && /^[0-9a-f]{2}$/i.test(text.slice(i + 1, i + 3))) plain += "%"
    else {return new InputError(`unknown placeholder %${next}; there are ${
        [...allowed].map((letter) => `%${letter}`).join(", ")
      }; %% is a percent sign`)}
  }
  if (plain !== "") pieces.push(plain)
  return pieces
}

const put = (text: Text, values: RequestValues, escape: (value: string) => string): string => {
  let whole = ""
  for (const piece of text) whole += typeof piece === "string" ? piece : escape(values[piece.value])
  return whole
}

const asItIs = (value: string): string => value

const inUrl = (value: string): string =>
  encodeURIComponent(value.toWellFormed()).replace(
    /[!'()*]/g,
    (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`
  )

/** Servers resolve "." and ".." in a path. */
const isStep = (path: string): boolean =>
  (path.split("?", 1)[0] ?? "").split("/").some((segment) => /^(?:\.|%2e){1,2}$/i.test(segment))
