// Fills the templates of an HTTP request: its address, its headers and its body. Pure. A value cannot leave its
// context, whatever it contains. Each function throws Unfit if that is not possible.
import { parseJson, type Value, type ValueMap } from "../../sql/Value.ts"
import { filled, inJson, isJsonTemplate, type Template } from "../../template.ts"
import { csvLine, parseCsv } from "../file/csv.ts"
import { exactText, filledRaw, isOnlyValue, oneLine, plainOrJson } from "../filledRaw.ts"
import { Unfit } from "../writeFitting.ts"

const percent = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex").toUpperCase().replace(/../g, "%$&")

const inUrl = (value: Value): string =>
  value instanceof Uint8Array ? percent(value) : encodeURIComponent(exactText(value))

/** Servers end the connection of a longer request without a response, which would look like an outage. */
const longestHead = 60_000

const withinHead = (text: string): string => {
  if (text.length <= longestHead) return text
  throw new Unfit(`a value makes url or a header longer than ${longestHead} characters`)
}

const pathOf = (url: string): string => url.replace(/[?#].*/s, "")

export const filledUrl = (url: Template, fields: ValueMap): string => {
  const address = filled(url, fields, inUrl)
  if (url.paths.length === 0) return address
  const written = pathOf(url.texts.join("x")).split("/")
  // Clients and servers resolve "." and ".." in a path even if they are escaped, and many skip an empty level.
  if (pathOf(address).split("/").some((level, index) => /^\.{0,2}$/.test(level) && level !== written[index])) {
    throw new Unfit(`a value in the path of url is empty, "." or ".."`)
  }
  return withinHead(address)
}

/** A line end would begin another header, and spaces at the ends are dropped. */
const unsafeInHeader = /[^\x20-\x7e]|^ | $/
/** These characters would add a cookie, a parameter or an element of a list. */
const unsafeInParts = /[^\x21-\x7e]|[",;\\]/
/** A list or a sentence can have spaces. */
const unsafeInList = /[^\x20-\x7e]|^ | $|[",;\\]/

/** A value that a header cannot hold is written as in a URL. */
export const filledHeader = (header: Template, fields: ValueMap): string => {
  const own = header.texts.join("")
  const unsafe = /[;=]/.test(own) ? unsafeInParts : /[",]/.test(own) ? unsafeInList : unsafeInHeader
  return withinHead(filled(header, fields, (value) => {
    if (value instanceof Uint8Array) return percent(value)
    const text = exactText(value)
    if (!unsafe.test(text)) return text
    return text.replace(new RegExp(`%|${unsafe.source}`, "gu"), (found) => percent(Buffer.from(found)))
  }))
}

/** Returns for each placeholder the text of the template before it. */
const textsBefore = ({ paths, texts }: Template): ReadonlyArray<string> =>
  paths.map((_, index) => texts.slice(0, index + 1).join(""))

const endsInString = (json: string): boolean => json.replace(/\\.|[^"]/gs, "").length % 2 === 1

/** False for a sentence such as `it is ${temp}`, which services get with the content type of JSON too. */
const isJsonWithValues = ({ texts }: Template): boolean =>
  texts.join("0").split("\n").every((line) => line.trim() === "" || parseJson(line) !== undefined)

/** A field of a form can have JSON, as in `payload={"text": ${text}}`. */
const formWriter = (template: Template) => {
  const fieldsBefore = textsBefore(template).map((text) => text.slice(text.lastIndexOf("&") + 1))
  return (fields: ValueMap) =>
    filled(template, fields, (value, index) => {
      const before = fieldsBefore[index] ?? ""
      return inUrl(/^[^=]*=\{/.test(before) ? inJson(value, endsInString(before)) : value)
    })
}

export const isForm = (contentType: string): boolean => /^\s*application\/x-www-form-urlencoded/i.test(contentType)

/** A service may read a body of JSON as the form that its type announces. JSON has "&" only within texts. */
export const asOneField = (json: string): string => json.replaceAll("&", "\\u0026")

const xmlWriter = (template: Template) => {
  const isInCdata = textsBefore(template).map((text) => text.lastIndexOf("<![CDATA[") > text.lastIndexOf("]]>"))
  return (fields: ValueMap) =>
    filled(template, fields, (value, index) => {
      const text = exactText(value)
      if (/[^\t\n\r\x20-\ufffd]/.test(text)) throw new Unfit("XML cannot hold a control character of a value")
      // Parsers change line ends and tabs that are not written as references.
      const escaped = text.replace(/[&<>"'\t\n\r]/g, (found) => xmlNames[found] ?? `&#${found.charCodeAt(0)};`)
      return isInCdata[index] === true && (escaped !== text || text.includes("]")) ? `]]>${escaped}<![CDATA[` : escaped
    })
}

const xmlNames: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" }

const multipartWriter = (template: Template, boundary: string) => {
  const isInHead = textsBefore(template).map((text) => !/\n\r?\n/.test(text.slice(text.lastIndexOf(`--${boundary}`))))
  const boundaries = (body: string | Buffer) => body.toString("latin1").split(`--${boundary}`).length
  return (fields: ValueMap) => {
    filled(template, fields, (value, index) => {
      if (isInHead[index] === true && /["\\\r\n;]/.test(exactText(value))) {
        throw new Unfit("a value would change the head of a part")
      }
      return ""
    })
    const body = filledRaw(template, fields)
    if (boundaries(body) !== boundaries(template.texts.join(""))) throw new Unfit("a value contains the boundary")
    return body
  }
}

/**
 * The content type decides how values are written. A template that is only one placeholder makes its value the body.
 * With `isLine`, the body is one of several lines.
 */
export const bodyWriter = (
  template: Template,
  contentType: string,
  isLine: boolean
): (fields: ValueMap) => string | Buffer => {
  const type = contentType.replace(/;.*/s, "").trim().toLowerCase()
  const boundary = /;\s*boundary="?([^";]+)/i.exec(contentType)?.[1]
  const finished = (write: (fields: ValueMap) => string) =>
    isLine ? (fields: ValueMap) => oneLine(write(fields)) : write
  if (isOnlyValue(template) && !isLine) return (fields) => filledRaw(template, fields)
  if (/\/(?:csv|tab-separated-values)$/.test(type)) {
    const cells = parseCsv(template, isLine)
    return (fields) => csvLine(cells, fields)
  }
  if (isJsonTemplate(template) || isOnlyValue(template)) return finished((fields) => plainOrJson(template, fields))
  if (isForm(type)) return finished(formWriter(template))
  if (/[/+](?:xml|html)$/.test(type)) return finished(xmlWriter(template))
  if (/[/+-](?:nd)?json$/.test(type) && isJsonWithValues(template)) {
    const isInString = textsBefore(template).map(endsInString)
    return finished((fields) => filled(template, fields, (value, index) => inJson(value, isInString[index] === true)))
  }
  if (isLine) return finished((fields) => plainOrJson(template, fields))
  return boundary === undefined ? (fields) => filledRaw(template, fields) : multipartWriter(template, boundary)
}
