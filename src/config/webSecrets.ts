// The secrets in the address and in the headers of a web service. Pure.
import { Redacted } from "effect"
import type { Header } from "../base/platform/outbound/httpExchange.ts"
import type { Secret } from "./Secret.ts"
import { hidden } from "./shownAddress.ts"

/** "name: value", as the settings have them. */
export const headersOf = ({ headers }: { readonly headers: ReadonlyArray<Secret> }): ReadonlyArray<Header> =>
  headers.map((one) => {
    const text = Redacted.value(one)
    const colon = text.indexOf(":")
    return [text.slice(0, colon).trim(), text.slice(colon + 1).trim()]
  })

const placeholder = /\$\{[^{}]*\}/

const partsOf = (address: string): ReadonlyArray<string> =>
  address.split(placeholder).flatMap((text) => text.split(/[/?&=#@:]/))

const decoded = (text: string): string => new URLSearchParams(`a=${text}`).get("a") ?? text

/** A shorter secret is hidden only as a whole word, because it is a part of many words. */
const shortestPart = 6

/** Hides the secrets of a request in the response of a web service, which may repeat them. */
export const withoutSecrets = (
  response: string,
  url: string,
  shownUrl: string,
  headers: ReadonlyArray<Header>
): string => {
  const open = new Set(partsOf(shownUrl))
  const ofUrl = partsOf(url).filter((part) => !open.has(part))
  const ofHeaders = headers.filter(([name]) => !/^(?:accept|content-type)$/i.test(name))
    .flatMap(([, value]) => value.split(placeholder))
    .flatMap((text) => [text.trim(), ...text.split(/[\s,;]+|=(?=[^=])/)])
  const secrets = [...ofUrl, ...ofUrl.map(decoded), ...ofHeaders]
    .flatMap((one) => [one, encodeURIComponent(one.toWellFormed()), JSON.stringify(one).slice(1, -1)])
    .filter((one) => /\w/.test(one))
    .toSorted((a, b) => b.length - a.length)
    .map((one) => {
      const literal = one.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&")
      return one.length < shortestPart ? `(?<!\\w)${literal}(?!\\w)` : literal
    })
  return secrets.length === 0 ? response : response.replace(new RegExp(secrets.join("|"), "g"), hidden)
}
