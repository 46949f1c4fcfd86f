// The tables of a RuleSet for single users, client ids, address ranges, listeners and certificates. Finding those of a
// client takes one look-up for each kind of name that the rules use.
import { addressBytes } from "./AddressRange.ts"
import type { Subject, Who } from "./Rule.ts"
import type { RuleTable } from "./TopicList.ts"

type Key = string | number | undefined

/** One kind of name. Address ranges have one kind for each length of address and prefix. */
interface Kind {
  readonly id: string
  /** Undefined is a name too: it stands for a client without one. */
  readonly keyOf: (subject: Subject) => Key
}

export interface TableName {
  readonly kind: Kind
  readonly key: Key
}

const users: Kind = { id: "user", keyOf: ({ userName }) => userName }
const clients: Kind = { id: "client", keyOf: ({ clientId }) => clientId }
const listeners: Kind = { id: "listener", keyOf: ({ listener }) => listener }
const certificates: Kind = { id: "certificate", keyOf: ({ certificateName }) => certificateName }

const ranges = (length: number, bits: number): Kind => ({
  id: `${length}/${bits}`,
  keyOf: ({ address }) => {
    const bytes = address === undefined ? undefined : addressBytes(address)
    return bytes?.length === length ? prefixOf(bytes, bits) : undefined
  }
})

const prefixOf = (bytes: ReadonlyArray<number>, bits: number): Key => {
  let number = 0
  let text = ""
  for (let bit = 0; bit < bits; bit += 8) {
    const byte = (bytes[bit >> 3] ?? 0) & (0xff00 >> Math.min(8, bits - bit))
    if (bits <= 32) number = number << 8 | byte
    else text += String.fromCharCode(byte)
  }
  return bits <= 32 ? number : text
}

export class NamedTables {
  private readonly kinds: Array<Kind & { readonly tables: Map<Key, RuleTable> }> = []

  get({ key, kind }: TableName): RuleTable | undefined {
    return this.tablesOf(kind).get(key)
  }

  set({ key, kind }: TableName, table: RuleTable): void {
    this.tablesOf(kind).set(key, table)
  }

  delete({ key, kind }: TableName): void {
    this.tablesOf(kind).delete(key)
  }

  /** Adds the tables that are about this client. */
  find(subject: Subject, found: Array<RuleTable>): void {
    for (const { keyOf, tables } of this.kinds) {
      const table = tables.get(keyOf(subject))
      if (table !== undefined) found.push(table)
    }
  }

  private tablesOf(kind: Kind): Map<Key, RuleTable> {
    const known = this.kinds.find(({ id }) => id === kind.id)
    if (known !== undefined) return known.tables
    const tables = new Map<Key, RuleTable>()
    this.kinds.push({ ...kind, tables })
    return tables
  }
}

/** Returns the tables of the clients that a rule can be about. Undefined means that it can be about any client. */
export const tableNamesOf = (who: Who): ReadonlyArray<TableName> | undefined => {
  switch (who._tag) {
    case "User":
      return [{ kind: users, key: who.name }]
    case "Anonymous":
      return [{ kind: users, key: undefined }]
    case "Client":
      return [{ kind: clients, key: who.clientId }]
    case "Address": {
      const { bits, bytes } = who.range
      return [{ kind: ranges(bytes.length, bits), key: prefixOf(bytes, bits) }]
    }
    case "Listener":
      return [{ kind: listeners, key: who.name }]
    case "CertificateName":
      return [{ kind: certificates, key: who.commonName }]
    case "And":
      return who.all.map(tableNamesOf).find((found) => found !== undefined)
    case "Or": {
      const found = who.any.map(tableNamesOf)
      if (found.includes(undefined)) return undefined
      const names = found.flatMap((one) => one ?? [])
      return [...new Map(names.map((name) => [JSON.stringify([name.kind.id, name.key]), name])).values()]
    }
    default:
      return undefined
  }
}
