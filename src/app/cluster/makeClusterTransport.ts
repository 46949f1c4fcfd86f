// Makes the transport of the links between nodes: plain TCP, or TLS with limits for handshakes.
import { Effect } from "effect"
import { Socket } from "node:net"
import { ClusterFailed } from "../../cluster/ClusterFailed.ts"
import { maxHandshakes, tooManyHandshakes } from "../../cluster/links/Links.ts"
import { PendingHandshakes } from "../../cluster/links/PendingHandshakes.ts"
import { readTls } from "../../cluster/readClusterFiles.ts"
import type { ClusterSettings } from "../../config/Settings.ts"
import { expiriesOf } from "../../listener/expiring.ts"
import type { ClusterTransport } from "../../manage/cluster/ClusteredNode.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { networkKey } from "../../platform/addresses.ts"
import type { ClientTls } from "../../platform/outbound/connect.ts"
import { tcp } from "../../platform/runtimeTcp.ts"
import { makeTls } from "../../platform/Tls.ts"

export const makeClusterTransport = Effect.fnUntraced(function* (
  settings: ClusterSettings,
  log: EventLog,
  counters: Counters,
  clock: () => number
): Effect.fn.Return<ClusterTransport, ClusterFailed> {
  if (!settings.tls) return { tcp, tls: undefined, exchange: () => Effect.void, expiries: () => [] }
  const tls = yield* readTls(settings)
  const pending = new PendingHandshakes<object>(settings.maxHandshakesPerAddress, maxHandshakes)
  const secured = yield* Effect.mapError(
    makeTls({
      isForNodes: true,
      ciphers: "",
      clientCertificate: "required",
      versions: ["1.2", "1.3"],
      handshakeTimeoutMillis: settings.connectTimeoutMillis,
      // `handshakeLimit` closes the oldest handshake before this limit is reached.
      maxHandshakes: 2 * maxHandshakes,
      onFailed: (reason, address, mayBeProbe) => {
        if (mayBeProbe) return log.debug("cluster: TLS handshake failed", { address, reason })
        counters.cluster_links_refused_total++
        log.warning("cluster: TLS handshake failed", { address, reason })
      },
      onRefused: () => counters.cluster_links_refused_total++,
      handshakeLimit: {
        begins: (connection, address) => {
          const leaver = pending.add(connection, networkKey(address), clock())
          if (leaver === undefined) return true
          counters.cluster_handshakes_dropped_total++
          log.warning(tooManyHandshakes.line, { address, reason: tooManyHandshakes.reason })
          if (leaver instanceof Socket) leaver.destroy()
          return true
        },
        ended: (connection) => pending.remove(connection)
      }
    }, certificatesOf(tls)),
    invalid
  )
  let expiries = expiriesOf(certificatesOf(tls))
  return {
    tcp: secured,
    tls,
    exchange: (next) =>
      secured.exchange(certificatesOf(next)).pipe(
        Effect.mapError(invalid),
        Effect.tap(() => Effect.sync(() => (expiries = expiriesOf(certificatesOf(next)))))
      ),
    expiries: () => expiries
  }
})

const invalid = ({ message }: { readonly message: string }): ClusterFailed =>
  new ClusterFailed({ message: `cluster.tls: ${message}`, exitCode: 78 })

const certificatesOf = (tls: ClientTls) => ({ ...tls, crl: undefined, names: [] })
