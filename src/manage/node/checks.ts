// Finds the alerts about the parts of the node, and about its clock.
import { counted } from "../../base/std/text.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { clockInDoubt, clockNotSet, clockStepped, partDown } from "./alerts.ts"

const hourMillis = 3_600_000
const dayMillis = 24 * hourMillis

/** Says which of the parts that should always run do not. */
export const partsDown = (node: Parts<"catchUp" | "tree">): ReadonlyArray<string> => [
  ...(node.catchUp.closedBecause === undefined ? [] : [node.catchUp.closedBecause]),
  ...node.tree(0).children
    .filter(({ restart, status }) => restart === "permanent" && status !== "running")
    .map(({ name, status }) => `${name} is ${status}`)
]

const ofParts: AlertCheck<Parts<"catchUp" | "currentSettings" | "services" | "tree">> = {
  kinds: [partDown],
  *find(node) {
    const down = partsDown(node)
    if (down.length === 0) return
    yield {
      kind: partDown,
      subject: `parts of ${nodeName(node)}`,
      message: `The broker cannot do all its work: ${down.join("; ")}.`
    }
  }
}

const ofClock: AlertCheck<Parts<"currentSettings" | "services">> = {
  kinds: [clockInDoubt, clockNotSet, clockStepped],
  *find(node) {
    const { downtimes, isSystemSet, lastStep, now } = node.services.scheduler.clock
    const subject = `system clock of ${nodeName(node)}`
    if (downtimes.isSuspicious) {
      const days = counted(Math.floor(downtimes.inDoubt / dayMillis), "day")
      const hours = counted(Math.ceil((downtimes.doubtEndsAt - now()) / hourMillis), "hour")
      const message = `By this clock, the broker was stopped for ${days}. It does not serve what has expired or ` +
        `fallen due in that time, but keeps it for ${hours} more.`
      yield { kind: clockInDoubt, subject, message }
    }
    if (!isSystemSet) {
      yield { kind: clockNotSet, subject, message: "It is not set. Timestamps are wrong, and downtime does not count." }
    } else if (lastStep !== undefined && now() - lastStep.at < dayMillis) {
      const step = counted(Math.round(Math.abs(lastStep.millis) / 1000), "second")
      const message = `It was set ${lastStep.millis < 0 ? "back" : "forward"} by ${step}. Nothing expires early.`
      yield { kind: clockStepped, subject, message, since: lastStep.at }
    }
  }
}

export const checks: ReadonlyArray<AlertCheck<Parts<"catchUp" | "currentSettings" | "services" | "tree">>> = [
  ofParts,
  ofClock
]
