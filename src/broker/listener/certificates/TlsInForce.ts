// Keeps the findings about a TLS set-up in force up to date, and logs them: at first, after a change, and daily. It has
// no timer, because the check for alerts asks it on each quiet beat.
import type { EventLog } from "../../../metrics/EventLog.ts"
import { examineTls, isParsable, newErrors } from "./examineTls.ts"
import type { Examination, TlsSetup } from "./TlsSetup.ts"

// oxlint-disable-next-line no-restricted-properties -- Certificates follow the system's clock.
export const systemNow = (): number => Date.now()

export class TlsInForce {
  private readonly log: Pick<EventLog, "warning">
  private setup: TlsSetup
  private last: Examination
  private examinedAt = 0

  constructor(log: Pick<EventLog, "warning">, setup: TlsSetup) {
    this.log = log
    this.setup = setup
    this.last = this.examine()
  }

  /** Returns the same object as long as nothing has changed. */
  readonly examined = (): Examination => {
    const now = systemNow()
    if (now < this.examinedAt || now >= this.last.until) this.last = this.examine()
    return this.last
  }

  /** Returns why `next` must not replace this set-up, or undefined. A damaged certificate is for the caller to find. */
  refusalOf(next: TlsSetup): string | undefined {
    if (!isParsable(next)) return undefined
    const [error] = newErrors(this.examined().findings, examineTls(next, systemNow()).findings)
    return error && `${error.setting}: ${error.message}`
  }

  replace(next: TlsSetup): void {
    this.setup = next
    this.last = this.examine()
  }

  private examine(): Examination {
    this.examinedAt = systemNow()
    const examination = examineTls(this.setup, this.examinedAt)
    for (const { alerting, level, message, setting } of examination.findings) {
      if (level !== "notice") this.log.warning("TLS set-up needs attention", { setting, reason: message }, alerting)
    }
    return examination
  }
}
