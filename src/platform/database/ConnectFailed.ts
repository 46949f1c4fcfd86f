/** A connection to a database failed before the server could report an error. */
export class ConnectFailed extends Error {
  readonly _tag = "ConnectFailed"
}
