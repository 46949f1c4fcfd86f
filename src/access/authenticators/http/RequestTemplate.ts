// The request to an HTTP service: URL, method, parameters and headers. It has placeholders for attributes of a client,
// such as %u, %c, %P, %a, %t and %A, as in the original emqttd. A value stays a value, even if it contains special
// characters. It cannot break out of its field in a URL, form, JSON text or header. It cannot lead to another host or
// path. A `%` in a value is not a placeholder.
import { HttpClientRequest } from "effect/http"
import { InputError } from "../../../base/std/InputError.ts"
import { joinTemplate, type SplitTemplate, splitTemplate } from "../../../base/std/template.ts"

const letters = [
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
] as const
const placeholders: ReadonlyMap<string, keyof RequestValues> = new Map(letters)

/** A missing value becomes "". */
export type RequestValues = { readonly [Name in typeof letters[number][1]]?: string | undefined }

export const placeholdersOfConnect = "cuPalCd"
/** The placeholders for a PUBLISH or SUBSCRIBE. The password is not kept that long. */
export const placeholdersOfAction = "cualCdtAqr"

export interface RequestSettings {
  readonly url: string
  readonly method: "post" | "get" | "json"
  /** As in "clientid=%c,username=%u". */
  readonly params: string
}

type Text = SplitTemplate<keyof RequestValues>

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
    const path = parseText(rest, allowed, urlSyntax)
    if (path instanceof InputError) return path
    const pairs: Array<readonly [string, Text]> = []
    for (const pair of params.split(",").map((one) => one.trim()).filter((one) => one !== "")) {
      const [, name, value = ""] = /^([^=]+)=(.*)$/s.exec(pair) ?? []
      if (name === undefined) {
        return new InputError(`parameter ${pairs.length + 1}: expected parameters as in name=%u,other=%c`)
      }
      const text = parseText(value, allowed, textSyntax)
      if (text instanceof InputError) return text
      pairs.push([name.trim(), text])
    }
    const fields: Array<readonly [string, Text]> = []
    for (const [index, header] of headers.entries()) {
      const [, name, value = ""] = /^([!#$%&'*+.^_`|~\w-]+):[ \t]*([\x20-\x7e\t]*)$/.exec(header) ?? []
      if (name === undefined) return new InputError(`header ${index + 1}: expected "name: value"`)
      const text = parseText(value, allowed, textSyntax)
      if (text instanceof InputError) return new InputError(`header ${index + 1}: ${text.reason}`)
      fields.push([name, text])
    }
    return new RequestTemplate(method, origin, path, pairs, fields)
  }

  uses(value: keyof RequestValues): boolean {
    const inText = (text: Text) => text.placeholders.includes(value)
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

const textSyntax = /(%[^]?)/
/** In a URL, `%20` stays as it is. But `%cd` begins with a placeholder. */
const urlSyntax = /(%[acdAC]|%(?![0-9a-fA-F]{2})[^]?)/

const parseText = (text: string, allowed: string, syntax: RegExp): Text | InputError => {
  const split = splitTemplate(text, syntax)
  const values: Array<keyof RequestValues> = []
  for (const written of split.placeholders) {
    const value = placeholders.get(written.slice(1))
    if (value === undefined) {
      const known = [...allowed].map((letter) => `%${letter}`).join(", ")
      return new InputError(`unknown placeholder ${written}; there are ${known}; %% is a percent sign`)
    }
    if (!allowed.includes(written.slice(1))) return new InputError(`${written} is not known here`)
    values.push(value)
  }
  return { texts: split.texts, placeholders: values }
}

const put = (text: Text, values: RequestValues, escape: (value: string) => string): string =>
  joinTemplate(text, text.placeholders.map((name) => escape(values[name] ?? "")))

const asItIs = (value: string): string => value

const inUrl = (value: string): string =>
  encodeURIComponent(value.toWellFormed()).replace(
    /[!'()*]/g,
    (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`
  )

/** Servers resolve "." and ".." in a path. */
const isStep = (path: string): boolean =>
  (path.split("?", 1)[0] ?? "").split("/").some((segment) => /^(?:\.|%2e){1,2}$/i.test(segment))
