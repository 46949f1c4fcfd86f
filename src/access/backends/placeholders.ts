// The placeholders of the original emqttd in queries, commands and DNs. %u is the user name, %c the client id, %a the
// address and %P the password. %C and %d are the common name and the subject of the client's certificate. Invariant: a
// template is cut into pieces before any value is known, so placeholders inside a value have no effect.
import { isUtf8 } from "node:buffer"

export type Placeholder = "%u" | "%c" | "%a" | "%P" | "%C" | "%d"

/** A piece of a template: plain text or a placeholder. */
export type Piece = { readonly text: string } | { readonly placeholder: Placeholder }

/** The values of the placeholders for one client. If a value is undefined, a template that needs it finds nothing. */
export interface Names {
  readonly clientId: string
  readonly userName: string | undefined
  readonly address: string | undefined
  readonly certificateName: string | undefined
  readonly certificateSubject: string | undefined
  /** Also undefined if the password's bytes are not text. */
  readonly password: string | undefined
}

const known: ReadonlyArray<string> = ["%u", "%c", "%a", "%P", "%C", "%d"] satisfies ReadonlyArray<Placeholder>
const isPlaceholder = (text: string): text is Placeholder => known.includes(text)

/** "%%" gives one "%". A "%" before any other letter stays as it is. */
export const cutTemplate = (template: string): ReadonlyArray<Piece> => {
  const pieces: Array<Piece> = []
  let text = ""
  for (let i = 0; i < template.length; i++) {
    const two = template.slice(i, i + 2)
    if (two === "%%") {
      text += "%"
      i++
    } else if (isPlaceholder(two)) {
      if (text !== "") pieces.push({ text })
      pieces.push({ placeholder: two })
      text = ""
      i++
    } else text += template[i]
  }
  if (text !== "") pieces.push({ text })
  return pieces
}

export const placeholdersIn = (pieces: ReadonlyArray<Piece>): ReadonlySet<Placeholder> =>
  new Set(pieces.flatMap((piece) => "placeholder" in piece ? [piece.placeholder] : []))

export const valueOf = (placeholder: Placeholder, names: Names): string | undefined => {
  switch (placeholder) {
    case "%u":
      return names.userName
    case "%c":
      return names.clientId
    case "%a":
      return names.address === undefined ? undefined : unmapped(names.address)
    case "%P":
      return names.password
    case "%C":
      return names.certificateName
    case "%d":
      return names.certificateSubject
    default:
      return placeholder satisfies never
  }
}

/**
 * Returns the text with all values, each escaped by `escape`. Returns undefined if a value is missing or contains a
 * NUL.
 */
export const fill = (
  pieces: ReadonlyArray<Piece>,
  names: Names,
  escape: (value: string) => string = (value) => value
): string | undefined => {
  let text = ""
  for (const piece of pieces) {
    if ("text" in piece) text += piece.text
    else {
      const value = valueOf(piece.placeholder, names)
      if (value === undefined || value.includes("\0")) return undefined
      text += escape(value)
    }
  }
  return text
}

/** Returns an IPv4 address in its usual form, even if a socket for both families reports it mapped into IPv6. */
const unmapped = (address: string): string => /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1] ?? address

/** Returns undefined if the bytes are not text. Such a password cannot equal one that is stored as text. */
export const passwordText = (password: Uint8Array | undefined): string | undefined =>
  password !== undefined && isUtf8(password) ? Buffer.from(password).toString("utf8") : undefined
