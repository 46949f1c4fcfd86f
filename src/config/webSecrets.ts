// The secrets in the address and in the headers of a web service. Pure.
import { Redacted } from "effect"
import type { Header } from "../base/platform/outbound/httpExchange.ts"
import type { Secret } from "./Secret.ts"
import { hideSecrets } from "./hideSecrets.ts"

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

/** A list, because the form of a word does not tell: the secret of a webhook may be a word that a person has chosen. */
const ordinaryWords = "alert api bot channel chat data enqueue event hook id incoming ingest invoke json key " +
  "message notification notify ping post publish push room send sendMessage service status text title token topic " +
  "trigger user webhook workflow write"
const ordinarySegment = new RegExp(
  `/(?:(?:${ordinaryWords.replaceAll(" ", "|")})s?(?:\\.json)?|v\\d{1,2}|\\d)(?=/|$)`,
  "gi"
)
const parameterName = /[?&][a-z_-]{1,20}=(?=[^&=])/g

/** A service needs these words to explain a refusal. The values of the query always stay. */
const withoutOrdinaryWords = (url: string): string =>
  url.replace(/^[^?#]*/, (path) => path.replace(ordinarySegment, "/")).replace(parameterName, "&")

const decoded = (text: string): string => new URLSearchParams(`a=${text}`).get("a") ?? text

/** Hides the secrets of a request in the response of a web service, which may repeat them. */
export const withoutSecrets = (
  response: string,
  url: string,
  shownUrl: string,
  headers: ReadonlyArray<Header>
): string => {
  const open = new Set(partsOf(shownUrl))
  const ofUrl = partsOf(withoutOrdinaryWords(url)).filter((part) => !open.has(part))
  const ofHeaders = headers.filter(([name]) => !/^(?:accept|content-type)$/i.test(name))
    .flatMap(([, value]) => value.split(placeholder))
    .flatMap((text) => [text.trim(), ...text.split(/[\s,;]+|=(?=[^=])/)])
  return hideSecrets(response, [...ofUrl, ...ofUrl.map(decoded), ...ofHeaders].filter((one) => /\w/.test(one)))
}
