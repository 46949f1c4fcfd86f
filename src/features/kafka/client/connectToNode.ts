// Opens a connection to a Kafka node: the address guard, TCP, TLS, versions and SASL. Errors name the usual causes.
import { Effect } from "effect"
import type { Socket } from "node:net"
import { hostPort } from "../../../base/platform/hostPort.ts"
import { dialRefusedCode } from "../../../base/platform/outbound/addressGuard.ts"
import { whenOpen } from "../../../base/platform/outbound/connect.ts"
import { databaseDialer, keptAlive } from "../../../base/platform/outbound/Database.ts"
import { dialFailure } from "../../../base/platform/outbound/dialFailure.ts"
import { errorCode, errorMessage } from "../../../base/std/errors.ts"
import { KafkaConnection } from "./KafkaConnection.ts"
import { KafkaFailed, kafkaFailed } from "./KafkaFailed.ts"
import type { KafkaAddress, KafkaTarget } from "./KafkaTarget.ts"
import type { LogIn } from "./sasl.ts"

export interface KafkaNode extends KafkaAddress {
  /** Undefined for an address of the settings. */
  readonly id?: number
}

export interface Attempt {
  readonly target: KafkaTarget
  readonly node: KafkaNode
  readonly logIn: LogIn | undefined
  /** For all steps together. */
  readonly timeoutMillis: number
  /** Ends the attempt. It does nothing once the connection is ready. */
  readonly signal: AbortSignal
}

const subjectOf = ({ host, id, port }: KafkaNode): string =>
  `Kafka${id === undefined ? "" : ` node ${id}`} at ${hostPort(host, port)}`

const openFailure = ({ node, target }: Attempt, error: Error, isConnected: boolean): KafkaFailed => {
  const subject = subjectOf(node)
  if (errorCode(error) === dialRefusedCode) return kafkaFailed("setting", `${subject}: ${error.message}`)
  const { code, reason, step } = dialFailure(error, isConnected)
  if (step !== "tls") {
    const isAdvertised = !target.brokers.some(({ host, port }) => host === node.host && port === node.port)
    const hint = isAdvertised ? ". Kafka advertises this address: if the node runs, check its advertised.listeners" : ""
    return kafkaFailed("unavailable", `${subject}: ${reason}${hint}`)
  }
  if (code === "ETIMEDOUT") return kafkaFailed("unavailable", `${subject}: no response to the TLS handshake`)
  if (code === "ECONNRESET") {
    return kafkaFailed("unavailable", `${subject}: ${reason}. If this port has no TLS, set tls = false`)
  }
  const hint = code.startsWith("ERR_SSL_")
    ? ""
    : `. Check ${target.table}.ca, and the names in the server's certificate`
  return kafkaFailed("setting", `${subject}: ${reason}${hint}`)
}

const openSocket = async (attempt: Attempt): Promise<Socket> => {
  const { node: { host, port }, signal, target: { dialLimits, table, tls }, timeoutMillis } = attempt
  const { dialer, tls: options } = await Effect.runPromise(Effect.mapError(
    databaseDialer({
      table,
      dialLimits,
      tls: {
        ...tls ?? { ca: "", certificate: "", key: "" },
        use: tls === undefined ? "disable" : "require",
        verify: tls?.verify === false ? "nothing" : "full",
        fromUrl: []
      }
    }, { host, port }),
    ({ message }) => kafkaFailed("setting", `${subjectOf(attempt.node)}: ${message}`)
  ))
  signal.throwIfAborted()
  const socket = options === undefined ? dialer.plain(keptAlive) : dialer.secure({ ...keptAlive, ...options })
  let isConnected = false
  socket.once("connect", () => isConnected = true)
  const abort = () => socket.destroy()
  signal.addEventListener("abort", abort)
  return new Promise<Socket>((resolve, reject) =>
    whenOpen(
      { socket, openEvent: options === undefined ? "connect" : "secureConnect", timeoutMillis },
      () => resolve(socket.setNoDelay(true)),
      (error) => reject(openFailure(attempt, error, isConnected))
    )
  ).finally(() => signal.removeEventListener("abort", abort))
}

/** Rejects with `KafkaFailed`. */
export const connectToNode = async (attempt: Attempt): Promise<KafkaConnection> => {
  const { logIn, node, signal, target: { tls } } = attempt
  const deadline = performance.now() + attempt.timeoutMillis
  const millisLeft = () => Math.max(1, deadline - performance.now())
  let connection: KafkaConnection | undefined
  const abort = () => connection?.close()
  signal.addEventListener("abort", abort)
  try {
    connection = new KafkaConnection(await openSocket(attempt), subjectOf(node))
    signal.throwIfAborted()
    connection.closeHint = tls === undefined
      ? ". If this port expects TLS, set tls = true"
      : ". If it requires a client certificate, check certificate and key"
    await connection.negotiate(millisLeft())
    connection.closeHint = ""
    if (logIn !== undefined) await logIn(connection, millisLeft)
    else connection.closeHint = ". If this port requires SASL, set sasl_mechanism"
    return connection
  } catch (error) {
    connection?.close()
    if (error instanceof KafkaFailed) throw error
    // A file of a secret cannot be read, or the runtime rejects a key.
    throw kafkaFailed(signal.aborted ? "unavailable" : "setting", `${subjectOf(node)}: ${errorMessage(error)}`)
  } finally {
    signal.removeEventListener("abort", abort)
  }
}
