// Runs `Failures` without a broker.
import { atOnce } from "../../../../src/base/otp/inSlices.ts"
import { tenantOfSession } from "../../../../src/config/sessionIds.ts"
import { tenantKey, tenantOfTopic } from "../../../../src/config/tenantNames.ts"
import { deviceMissing } from "../../../../src/features/devices/watches/alerts.ts"
import { type Failure, Failures } from "../../../../src/features/devices/watches/Failures.ts"

/** A key in a mount point stands for a sensor. */
const tenantOf = (key: string) => {
  const name = tenantOfTopic(key)
  return name === undefined ? tenantOfSession(key) : tenantKey(name, 1)
}

const failureOf = (key: string): Failure => ({
  key,
  clientId: key,
  tenant: tenantOf(key),
  watch: { name: "w", severity: "error" },
  state: "offline",
  cause: "connection_lost",
  since: 1,
  name: null,
  message: () => key,
  traits: () => [{ by: "tag", value: key.startsWith("roof") ? "roof" : "cellar" }, { by: "address", value: key }]
})

/** Returns a function that lets further devices fail, runs a scan, and returns its findings. */
export const failing = (isSilenced = (_subject: string) => false, pauseMillis = 60_000) => {
  const failures = new Failures(deviceMissing, "device")
  const all = new Set<string>()
  let now = 0
  return (...keys: ReadonlyArray<string>) => {
    for (const key of keys) all.add(key)
    atOnce(
      failures.update(Array.from(all, failureOf), { now: now += pauseMillis, isSilenced, toSystemTime: (time) => time })
    )
    return failures.findings
  }
}
