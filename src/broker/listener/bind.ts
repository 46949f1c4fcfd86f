// Opens the sockets on which a listener accepts clients. Used by Listeners.ts and by the HTTP listeners.
// On success the listener's address is open. On failure nothing is open.
import { Effect, Exit, Schedule, Scope } from "effect"
import type { Preface, TcpHandlers, TcpListenOptions } from "../../base/platform/Tcp.ts"
import type { ListenerSettings } from "../../config/Settings.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { setupProblem } from "../../metrics/generalAlerts.ts"
import { readProxyHeader } from "./proxyHeader.ts"
import { ListenerFailed, type Transport } from "./transport.ts"

const everyIpv4 = "0.0.0.0"
const localhostIpv6 = "::1"

/**
 * The ports that this process has closed. If another thread starts a program, the child has a copy of each socket until
 * its `exec`. So such a port can be in use for a moment longer, and `bind` waits up to half a second for it.
 */
const closedPorts = new Set<number>()
const whileCopied = { times: 50, schedule: Schedule.spaced(10) }

export interface Accepting<S> extends TcpHandlers<S>, Pick<TcpListenOptions, "afterQueuedWork" | "maxUnsentBytes"> {
  /** Called when a connection was closed because it has no valid PROXY header. */
  readonly onPrefaceFailed: (reason: string, remoteAddress: string) => void
}

/** The end of `boundScope` closes the sockets. With `reusePort`, other workers listen on the same port. */
export const bind = Effect.fnUntraced(function* <S>(
  transport: Transport,
  listener: Accepting<S>,
  settings: ListenerSettings,
  reusePort: boolean,
  log: EventLog
) {
  const { address, backlog, name, port, tcpKeepAliveMillis: keepAliveMillis, unixMode } = settings
  const boundScope = yield* Scope.make()
  const preface: Preface | undefined = settings.proxyProtocol
    ? {
      read: readProxyHeader,
      timeoutMillis: settings.proxyProtocolTimeoutMillis,
      maxWaiting: settings.maxHandshakes,
      onFailed: (reason, address) => listener.onPrefaceFailed(reason, address)
    }
    : undefined
  const options: TcpListenOptions = {
    address,
    port,
    backlog,
    keepAliveMillis,
    unixMode: Number.parseInt(unixMode, 8),
    preface,
    reusePort,
    maxUnsentBytes: listener.maxUnsentBytes,
    afterQueuedWork: listener.afterQueuedWork
  }
  const wasOwn = closedPorts.has(port)
  const listen = (on: TcpListenOptions) =>
    Scope.provide(transport.tcp.listen(on, listener), boundScope).pipe(
      Effect.retry({ ...whileCopied, while: ({ reason }) => wasOwn && reason === "AddressInUse" })
    )
  const bound = yield* listen(options).pipe(
    Effect.mapError((failure) => new ListenerFailed({ listener: name, detail: failure.message, exitCode: 69 })),
    Effect.onError(() => Scope.close(boundScope, Exit.void))
  )
  closedPorts.delete(bound.port)
  yield* Scope.addFinalizer(boundScope, Effect.sync(() => closedPorts.add(bound.port)))
  if (address !== everyIpv4) return { bound, boundScope }
  // On most machines "localhost" means ::1 first, and some clients try no other address.
  const onIpv6 = listen({ ...options, address: localhostIpv6, port: bound.port })
  const second = yield* onIpv6.pipe(Effect.catch(({ message, reason }) =>
    Effect.sync(() => {
      const fields = { listener: name, reason: message }
      if (reason === "AddressInUse") {
        log.warning("another program accepts IPv6 connections to localhost on this port", fields, setupProblem)
      } else log.debug("no IPv6 on this machine", fields)
      return undefined
    })
  ))
  return { bound: { ...bound, stop: Effect.andThen(bound.stop, second?.stop ?? Effect.void) }, boundScope }
})
