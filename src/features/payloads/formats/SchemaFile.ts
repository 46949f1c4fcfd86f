// The text of a .proto file or a JSON Schema, and what can be wrong with one.

export interface SchemaFile {
  readonly name: string
  readonly text: string
}

export interface DeclarationError {
  /** The key within the table. */
  readonly key: string
  readonly message: string
}
