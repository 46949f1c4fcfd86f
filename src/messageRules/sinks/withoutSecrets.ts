// Hides the secrets of a sink in the answer of a web service, which may repeat the request. Pure.
import { hidden, shownAddress } from "../../config/shownAddress.ts"

const placeholder = /\$\{[^{}]*\}/

const partsOf = (address: string): ReadonlyArray<string> =>
  address.split(placeholder).flatMap((text) => text.split(/[/?&=#@:]/))

const decoded = (text: string): string => new URLSearchParams(`a=${text}`).get("a") ?? text

/** A shorter secret is hidden only as a whole word, because it is a part of many words. */
const shortestPart = 6

export const withoutSecrets = (
  answer: string,
  url: string,
  headers: ReadonlyArray<readonly [name: string, value: string]>
): string => {
  const open = new Set(partsOf(shownAddress(url)))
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
  return secrets.length === 0 ? answer : answer.replace(new RegExp(secrets.join("|"), "g"), hidden)
}
