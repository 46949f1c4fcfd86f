// The metrics of ACME.
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import { type Family, gauge } from "../../metrics/Family.ts"
import type { AcmeStatus } from "./renewal/RenewalStatus.ts"

export const acmeGauges = (
  status: AcmeStatus | undefined,
  expiries: Examination["expiries"]
): ReadonlyArray<Family> => {
  const { failure, renewsAt = Infinity } = status ?? {}
  return [
    gauge(
      "acme_failing",
      "1 while a certificate from ACME cannot be obtained for this reason.",
      failure === undefined ? [] : [[{ reason: failure.code }, 1]],
      "each"
    ),
    gauge(
      "acme_expiry_timestamp_seconds",
      "When a certificate that comes from ACME expires, in seconds since 1970.",
      expiries.filter(({ isFromAcme }) => isFromAcme)
        .map(({ at, of, setting }) => [{ setting, of }, at / 1000]),
      "same"
    ),
    gauge(
      "acme_renewal_timestamp_seconds",
      "When the certificate from ACME is due for renewal, in seconds since 1970.",
      Number.isFinite(renewsAt) ? Math.round(renewsAt / 1000) : [],
      "same"
    )
  ]
}
