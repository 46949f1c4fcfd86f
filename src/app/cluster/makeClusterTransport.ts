// Makes the transport of the links between nodes: plain TCP, or TLS with limits for handshakes.
import { Effect } from "effect"
import { Socket } from "node:net"
import { networkKey } from "../../base/platform/addresses.ts"
import type { ClientTls } from "../../base/platform/outbound/connect.ts"
import { tcp } from "../../base/platform/runtimeTcp.ts"
import { makeTls } from "../../base/platform/Tls.ts"
import { tlsContexts } from "../../base/platform/TlsContext.ts"
import { clusterSetup, withoutTls } from "../../broker/listener/certificates/TlsSetup.ts"
import { ClusterFailed } from "../../cluster/ClusterFailed.ts"
import { maxHandshakes, tooManyHandshakes } from "../../cluster/links/Links.ts"
import { PendingHandshakes } from "../../cluster/links/PendingHandshakes.ts"
import { readTls } from "../../cluster/readClusterFiles.ts"
import type { ClusterSettings } from "../../config/Settings.ts"
import type { ClusterTransport } from "../../manage/cluster/ClusteredNode.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { strangersCauseIt } from "../../metrics/generalAlerts.ts"

const policy = { isForNodes: true, ciphers: "", clientCertificate: "required", versions: ["1.2", "1.3"] } as const

/** Fails as `makeClusterTransport` would. For `emqttd check`. */
export const tryTransport = Effect.fnUntraced(function* (settings: ClusterSettings) {
  if (settings.tls) yield* Effect.mapError(tlsContexts(certificatesOf(yield* readTls(settings)), policy), invalid)
})

export const makeClusterTransport = Effect.fnUntraced(function* (
  settings: ClusterSettings,
  log: EventLog,
  counters: Counters,
  clock: () => number
): Effect.fn.Return<ClusterTransport, ClusterFailed> {
  if (!settings.tls) return { tcp, tls: undefined, exchange: () => Effect.void, examined: () => withoutTls }
  const tls = yield* readTls(settings)
  const pending = new PendingHandshakes<object>(settings.maxHandshakesPerAddress, maxHandshakes)
  const secured = yield* Effect.mapError(
    makeTls({
      ...policy,
      handshakeTimeoutMillis: settings.connectTimeoutMillis,
      // `handshakeLimit` closes the oldest handshake before this limit is reached.
      maxHandshakes: 2 * maxHandshakes,
      onFailed: (reason, address, mayBeProbe) => {
        if (mayBeProbe) return log.debug("cluster: TLS handshake failed", { address, reason })
        counters.cluster_links_refused_total++
        log.warning("cluster: TLS handshake failed", { address, reason }, strangersCauseIt)
      },
      onRefused: () => counters.cluster_links_refused_total++,
      handshakeLimit: {
        begins: (connection, address) => {
          const leaver = pending.add(connection, networkKey(address), clock())
          if (leaver === undefined) return true
          counters.cluster_handshakes_dropped_total++
          log.warning(tooManyHandshakes.line, { address, reason: tooManyHandshakes.reason }, strangersCauseIt)
          if (leaver instanceof Socket) leaver.destroy()
          return true
        },
        ended: (connection) => pending.remove(connection)
      }
    }, certificatesOf(tls)),
    invalid
  )
  const { TlsInForce } = yield* Effect.promise(() => import("../../broker/listener/certificates/TlsInForce.ts"))
  const checked = new TlsInForce(log, clusterSetup(settings, tls))
  return {
    tcp: secured,
    tls,
    exchange: Effect.fnUntraced(function* (next, files) {
      const setup = clusterSetup(files, next)
      const refusal = checked.refusalOf(setup)
      if (refusal !== undefined) return yield* invalid({ message: refusal })
      yield* Effect.mapError(secured.exchange(certificatesOf(next)), invalid)
      checked.replace(setup)
    }),
    examined: checked.examined
  }
})

const invalid = ({ message }: { readonly message: string }): ClusterFailed =>
  new ClusterFailed({ message: `cluster.tls: ${message}`, exitCode: 78 })

const certificatesOf = (tls: ClientTls) => ({ ...tls, crl: undefined, names: [] })
