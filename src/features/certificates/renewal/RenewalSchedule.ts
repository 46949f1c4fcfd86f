// Decides when the certificate from ACME is due: when the CA suggests it, or else at two thirds of its lifetime. Each
// node asks for itself and keeps the response in memory, so an idle broker writes nothing.
import { Effect } from "effect"
import { type Issued, renewalTime } from "../../../broker/listener/renewedCertificates.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { nothingIsLost } from "../../../metrics/generalAlerts.ts"

/** The time between two requests, and the limits of the CA's Retry-After (RFC 9773, section 4.3). */
const usualMillis = 6 * 3_600_000
const leastMillis = 60_000
const mostMillis = 24 * 3_600_000
const afterFailureMillis = 3_600_000

export class RenewalSchedule {
  private readonly log: EventLog
  private readonly now: () => number
  private askAt = -Infinity
  /** The name of the certificate at the last call of `update`; "" for none. */
  private seen: string | undefined
  private suggested: { readonly name: string; readonly renewsAt: number } | undefined

  /** `now` is a monotonic clock in ms. */
  constructor(log: EventLog, now: () => number) {
    this.log = log
    this.now = now
  }

  /** In ms since 1970. */
  renewsAt(certificate: Issued): number {
    return this.suggested?.name === certificate.name ? this.suggested.renewsAt : renewalTime(certificate)
  }

  askSoon(): void {
    this.askAt = -Infinity
  }

  /** Asks the CA if it is time for that. */
  readonly update = Effect.fnUntraced(
    { self: this },
    function* (this: RenewalSchedule, settings: Settings, certificate: Issued | undefined) {
      const name = certificate?.name ?? ""
      // Without this pause, a CA that calls each new certificate due would cause one order after the other.
      if (this.seen !== undefined && this.seen !== name) this.askAt = this.now() + usualMillis
      this.seen = name
      if (certificate === undefined || certificate.at <= Date.now() || this.now() < this.askAt) return
      const { askRenewalInfo } = yield* Effect.promise(() => import("./renewalInfo.ts"))
      const waitMillis = yield* Effect.match(askRenewalInfo(settings, certificate), {
        onFailure: ({ message: reason, waitMillis }) => {
          this.log.warning("no renewal information from the CA", { reason }, nothingIsLost)
          return waitMillis || afterFailureMillis
        },
        onSuccess: (info) => {
          if (info === undefined) return usualMillis
          const { askAgainMillis = usualMillis, explanation, renewsAt } = info
          if (renewsAt !== this.renewsAt(certificate)) {
            this.log.info("the CA suggests a time for the renewal", {
              at: new Date(renewsAt).toISOString(),
              explanation
            })
          }
          this.suggested = { name, renewsAt }
          return askAgainMillis
        }
      })
      this.askAt = this.now() + Math.min(Math.max(waitMillis, leastMillis), mostMillis)
    }
  )
}
