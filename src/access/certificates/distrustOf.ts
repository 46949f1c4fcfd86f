// Adds the broker's own revocations to the trust of a listener. The handshake leaves these out, so that a client with
// a revoked certificate of the broker gets its reason in CONNACK.
import { type ClientTrust, type Distrust, revoked } from "../../base/platform/ClientTrust.ts"
import type { PeerCertificate } from "../../base/platform/Tcp.ts"
import type { ClientCertificates } from "./ClientCertificates.ts"

/** Returns why a client with this certificate, or without one, is not trusted now. */
export const distrustOf = (
  peer: PeerCertificate | undefined,
  trust: ClientTrust | undefined,
  issued: Pick<ClientCertificates, "isRevoked">,
  isConnected: boolean
): Distrust | undefined => peer !== undefined && issued.isRevoked(peer) ? revoked : trust?.distrustOf(peer, isConnected)
