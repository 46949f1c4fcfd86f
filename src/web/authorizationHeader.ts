// Reads the header Authorization. Pure.
import { Buffer } from "node:buffer"

export interface NameAndSecret {
  readonly name: string
  readonly secret: string
}

export const bearerToken = (header: string): string | undefined => /^bearer +(\S+) *$/i.exec(header)?.[1]

export const basicCredentials = (header: string): NameAndSecret | undefined => {
  const encoded = /^basic +([\w+/-]+=*) *$/i.exec(header)?.[1]
  if (encoded === undefined) return undefined
  const text = Buffer.from(encoded, "base64").toString()
  const colon = text.indexOf(":")
  return colon < 1 ? undefined : { name: text.slice(0, colon), secret: text.slice(colon + 1) }
}
