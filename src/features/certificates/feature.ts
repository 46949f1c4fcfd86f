// Certificates: the broker's own CAs, ACME, and the alerts about TLS. The listeners use the certificates.
import {
  certificateDue,
  certificateExpired,
  certificateExpiring,
  clientCertificateExpiring,
  ownCaExpiring,
  renewalFailing,
  tlsMisconfigured,
  tlsUnusable
} from "../../broker/listener/alerts.ts"
import { readRenewed } from "../../broker/listener/renewedCertificates.ts"
import { uploadsFolder } from "../../config/guard/filesFolder.ts"
import { encryptedListeners } from "../../config/httpListeners.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import { outboundFiles } from "../../config/outboundFiles.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { acmeOrderKind } from "./AcmeOrder.ts"
import { management } from "./management.ts"
import { acmeGauges } from "./metrics.ts"

/** An operator can start a listener that is not enabled, and a member can get certificates from its peers. */
const mayHaveCertificates = (
  settings: Settings,
  { builtIn, clusteredNode }: Parts<"builtIn" | "clusteredNode">
): boolean =>
  clusteredNode !== undefined || builtIn.clientCertificates.size > 0 || [
    settings.listeners.filter(({ type }) => isTlsType(type)),
    encryptedListeners(settings),
    settings.acme.domains,
    outboundFiles(settings),
    builtIn.uploads.all(),
    readRenewed(uploadsFolder(settings.node))
  ].some(({ length }) => length > 0)

export const certificates: Feature = {
  name: "certificates",
  management,
  records: [acmeOrderKind],
  extensions: [{
    noun: "certificate",
    phase: "listening",
    isNeeded: mayHaveCertificates,
    follow: ({ builtIn }, renew) => builtIn.uploads.follow(renew),
    whileOff: {
      ends: [
        tlsUnusable,
        tlsMisconfigured,
        certificateExpired,
        certificateExpiring,
        certificateDue,
        renewalFailing,
        ownCaExpiring,
        clientCertificateExpiring
      ],
      metrics: () => acmeGauges(undefined, [])
    },
    load: () => import("./layer.ts")
  }]
}
